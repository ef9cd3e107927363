// Naming registers and resolves a service with etcd's client/v3/naming packages and grpc-go.
//
//	naming serve ENDPOINT SERVICE       serve gRPC health checks, registered until stdin closes
//	naming ask ENDPOINT SERVICE COUNT   make COUNT calls and print each responder's address
package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
)

func main() {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{os.Args[2]}})
	check(err)
	defer client.Close()
	if os.Args[1] == "serve" {
		serve(client, os.Args[3])
		return
	}
	count, err := strconv.Atoi(os.Args[4])
	check(err)
	ask(client, os.Args[3], count)
}

func serve(client *clientv3.Client, service string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	manager, err := endpoints.NewManager(client, service)
	check(err)
	address := listener.Addr().String()
	key := service + "/" + address
	check(manager.AddEndpoint(context.Background(), key, endpoints.Endpoint{Addr: address}))
	fmt.Println(address)
	bufio.NewReader(os.Stdin).ReadString('\n')
	check(manager.DeleteEndpoint(context.Background(), key))
	server.GracefulStop()
}

func ask(client *clientv3.Client, service string, count int) {
	builder, err := resolver.NewBuilder(client)
	check(err)
	connection, err := grpc.NewClient("etcd:///"+service,
		grpc.WithResolvers(builder),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`))
	check(err)
	defer connection.Close()
	for range count {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		var from peer.Peer
		request := &healthpb.HealthCheckRequest{}
		_, err := healthpb.NewHealthClient(connection).Check(ctx, request, grpc.WaitForReady(true), grpc.Peer(&from))
		cancel()
		check(err)
		fmt.Println(from.Addr)
	}
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
