// Otlpcollector is a trace collector built on OpenTelemetry's protobuf types and grpc-go. It prints
// its address, and then one line of JSON per span until stdin closes.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/grpc"
)

type span struct {
	Resource   map[string]string `json:"resource"`
	Scope      string            `json:"scope"`
	Name       string            `json:"name"`
	TraceID    string            `json:"traceId"`
	SpanID     string            `json:"spanId"`
	ParentID   string            `json:"parentId"`
	Kind       string            `json:"kind"`
	Attributes map[string]string `json:"attributes"`
	Nanos      uint64            `json:"nanos"`
	Start      uint64            `json:"start"`
	Status     string            `json:"status"`
	Unknown    int               `json:"unknown"`
}

type server struct {
	collector.UnimplementedTraceServiceServer
	mu sync.Mutex
}

func (s *server) Export(_ context.Context, request *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, resource := range request.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, one := range scope.Spans {
				line, _ := json.Marshal(span{
					Resource:   texts(resource.Resource.GetAttributes()),
					Scope:      scope.Scope.GetName(),
					Name:       one.Name,
					TraceID:    hex.EncodeToString(one.TraceId),
					SpanID:     hex.EncodeToString(one.SpanId),
					ParentID:   hex.EncodeToString(one.ParentSpanId),
					Kind:       one.Kind.String(),
					Attributes: texts(one.Attributes),
					Nanos:      one.EndTimeUnixNano - one.StartTimeUnixNano,
					Start:      one.StartTimeUnixNano,
					Status:     one.Status.GetCode().String() + " " + one.Status.GetMessage(),
					Unknown:    len(one.ProtoReflect().GetUnknown()),
				})
				fmt.Println(string(line))
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

func texts(attributes []*common.KeyValue) map[string]string {
	values := map[string]string{}
	for _, attribute := range attributes {
		if text, ok := attribute.Value.GetValue().(*common.AnyValue_StringValue); ok {
			values[attribute.Key] = text.StringValue
		} else {
			values[attribute.Key] = fmt.Sprint(attribute.Value.GetIntValue())
		}
	}
	return values
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	fmt.Println(listener.Addr())
	grpcServer := grpc.NewServer()
	collector.RegisterTraceServiceServer(grpcServer, &server{})
	go grpcServer.Serve(listener)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
	}
}
