// Command go-micro is a service and a client that use go-micro with its etcd registry.
//
//	go-micro serve STORE SERVICE [grpc|tls]   prints its address, and serves until stdin closes
//	go-micro call STORE SERVICE ENDPOINT      prints the reply or the error
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"go-micro.dev/v5/broker"
	"go-micro.dev/v5/client"
	"go-micro.dev/v5/errors"
	"go-micro.dev/v5/logger"
	"go-micro.dev/v5/metadata"
	"go-micro.dev/v5/registry"
	"go-micro.dev/v5/registry/etcd"
	"go-micro.dev/v5/server"
	"go-micro.dev/v5/server/grpc"
	"go-micro.dev/v5/transport"
)

type Request struct {
	Name string `json:"name"`
	Code int32  `json:"code"`
}

type Reply struct {
	Text   string `json:"text"`
	Tenant string `json:"tenant,omitempty"`
	LeftMs int64  `json:"leftMs,omitempty"`
}

type Greeter struct{}

func (Greeter) Hello(_ context.Context, request *Request, reply *Reply) error {
	reply.Text = "Hello " + request.Name
	return nil
}

// Inspect returns the header and the deadline that the handler received.
func (Greeter) Inspect(ctx context.Context, _ *Request, reply *Reply) error {
	reply.Tenant, _ = metadata.Get(ctx, "X-Tenant")
	if deadline, ok := ctx.Deadline(); ok {
		reply.LeftMs = time.Until(deadline).Milliseconds()
	}
	return nil
}

// Wait fails if its context ends within 200 ms, as a database query would.
func (Greeter) Wait(ctx context.Context, _ *Request, reply *Reply) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(200 * time.Millisecond):
		reply.Text = "done"
		return nil
	}
}

// Fail returns an error with the requested code, or a plain Go error for the code 0.
func (Greeter) Fail(_ context.Context, request *Request, _ *Reply) error {
	if request.Code == 0 {
		return fmt.Errorf("%s", request.Name)
	}
	return errors.New("greeter", request.Name, request.Code)
}

func (Greeter) Panic(context.Context, *Request, *Reply) error {
	panic("requested by the caller")
}

func (Greeter) Count(_ context.Context, stream server.Stream) error {
	return stream.Send(&Reply{Text: "one"})
}

func main() {
	logger.DefaultLogger = logger.NewLogger(logger.WithLevel(logger.FatalLevel))
	args := append(os.Args[1:], "")
	store := etcd.NewEtcdRegistry(registry.Addrs(args[1]))
	if args[0] == "call" {
		call(store, args[2], args[3])
	} else {
		serve(store, args[2], args[3])
	}
}

func serve(store registry.Registry, name, variant string) {
	create := server.NewRPCServer
	if variant == "grpc" {
		create = grpc.NewServer
	}
	service := create(
		server.Name(name),
		server.Address("127.0.0.1:0"),
		server.Registry(store),
		server.RegisterTTL(10*time.Minute),
		// The default broker announces itself over multicast.
		server.Broker(broker.NewMemoryBroker()),
		server.Transport(transport.NewHTTPTransport(transport.Secure(variant == "tls"))),
	)
	check(service.Handle(service.NewHandler(&Greeter{})))
	check(service.Start())
	fmt.Println(service.Options().Address)
	_, err := io.Copy(io.Discard, os.Stdin)
	check(err)
	check(service.Stop())
}

func call(store registry.Registry, name, endpoint string) {
	caller := client.NewClient(client.Registry(store), client.Retries(0))
	var reply Reply
	err := caller.Call(context.Background(), caller.NewRequest(name, endpoint, &Request{Name: "Go"}), &reply)
	fmt.Println(reply.Text, err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
