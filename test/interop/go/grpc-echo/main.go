// Grpc-echo is an echo server and a closed-loop client on grpc-go. It is a baseline for Portal's
// gRPC library, and generates the streaming load for all servers in that benchmark.
//
//	grpc-echo server                                   prints the port
//	grpc-echo unary|stream ADDRESS CONNECTIONS CALLS SECONDS
//	grpc-echo memory CONNECTIONS CALLS                 see memory.go
//
// CALLS is the number of calls in flight across all connections. A stream sends its next message
// after the previous echo arrives. The client prints {"requests":N,"seconds":S,"cpuSeconds":S}
// twice: after a warm-up of half of SECONDS, and after the measured run.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	unaryPath  = "/bench.Echo/Unary"
	streamPath = "/bench.Echo/Stream"
)

var streamDescription = grpc.StreamDesc{
	StreamName: "Stream", Handler: echoStream, ServerStreams: true, ClientStreams: true,
}

var service = grpc.ServiceDesc{
	ServiceName: "bench.Echo",
	HandlerType: (*any)(nil),
	Methods:     []grpc.MethodDesc{{MethodName: "Unary", Handler: echoUnary}},
	Streams:     []grpc.StreamDesc{streamDescription},
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == "server" {
		fmt.Println(serve(func() {}).Port)
		select {}
	}
	if len(os.Args) == 4 && os.Args[1] == "memory" {
		measureMemory(number(os.Args[2]), number(os.Args[3]))
		return
	}
	if len(os.Args) != 6 {
		log.Fatal("usage: grpc-echo server | grpc-echo unary|stream ADDRESS CONNECTIONS CALLS SECONDS | grpc-echo memory CONNECTIONS CALLS")
	}
	load(os.Args[1], os.Args[2], number(os.Args[3]), number(os.Args[4]), number(os.Args[5]))
}

func number(text string) int {
	value, err := strconv.Atoi(text)
	if err != nil || value < 1 {
		log.Fatalf("%q is no number above 0", text)
	}
	return value
}

// serve starts the echo server, which calls hold before it responds to a unary call.
func serve(hold func()) *net.TCPAddr {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	server.RegisterService(&service, hold)
	go func() { log.Fatal(server.Serve(listener)) }()
	return listener.Addr().(*net.TCPAddr)
}

func echoUnary(hold any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	message := new(wrapperspb.BytesValue)
	err := decode(message)
	hold.(func())()
	return message, err
}

func echoStream(_ any, stream grpc.ServerStream) error {
	for {
		message := new(wrapperspb.BytesValue)
		if err := stream.RecvMsg(message); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := stream.SendMsg(message); err != nil {
			return err
		}
	}
}

func dial(address string, connections int) (clients []*grpc.ClientConn) {
	for range connections {
		client, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			log.Fatal(err)
		}
		clients = append(clients, client)
	}
	return clients
}

func load(kind, address string, connections, calls, seconds int) {
	clients := dial(address, connections)
	ask := askUnary
	if kind == "stream" {
		ask = askStream
	}
	run := func(seconds int) {
		var requests atomic.Int64
		var done sync.WaitGroup
		started, cpuBefore := time.Now(), cpuTime()
		deadline := started.Add(time.Duration(seconds) * time.Second)
		for i := range calls {
			done.Go(func() { requests.Add(ask(clients[i%connections], deadline)) })
		}
		done.Wait()
		elapsed, cpu := time.Since(started), cpuTime()-cpuBefore
		result := "{\"requests\":%d,\"seconds\":%f,\"cpuSeconds\":%f}\n"
		fmt.Printf(result, requests.Load(), elapsed.Seconds(), cpu.Seconds())
	}
	run((seconds + 1) / 2)
	run(seconds)
}

// cpuTime returns the CPU time of all threads of this process.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func newMessage() *wrapperspb.BytesValue {
	return wrapperspb.Bytes(make([]byte, 100))
}

func askUnary(client *grpc.ClientConn, deadline time.Time) (count int64) {
	for time.Now().Before(deadline) {
		if err := client.Invoke(context.Background(), unaryPath, newMessage(), new(wrapperspb.BytesValue)); err != nil {
			log.Fatal(err)
		}
		count++
	}
	return count
}

func askStream(client *grpc.ClientConn, deadline time.Time) (count int64) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := client.NewStream(ctx, &streamDescription, streamPath)
	if err != nil {
		log.Fatal(err)
	}
	for time.Now().Before(deadline) {
		if err := stream.SendMsg(newMessage()); err != nil {
			log.Fatal(err)
		}
		if err := stream.RecvMsg(new(wrapperspb.BytesValue)); err != nil {
			log.Fatal(err)
		}
		count++
	}
	return count
}
