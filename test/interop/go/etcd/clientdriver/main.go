// Clientdriver drives etcd's Go client. side-by-side/driver.mjs describes the protocol.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	ttlSeconds  = 10
	callTimeout = 30 * time.Second
)

var clients sync.Map

func main() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		go func() {
			if err := perform(words[1], words[2], words[3:]); err != nil {
				fmt.Println(words[0], "error", err)
			} else {
				fmt.Println(words[0], "ok")
			}
		}()
	}
}

func perform(command, key string, endpoints []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if command == "open" {
		return open(ctx, key, endpoints)
	}
	op := clientv3.OpGet(key)
	if command == "write" {
		op = clientv3.OpPut(key, "value")
	}
	client, _ := clients.Load(key)
	_, err := client.(*clientv3.Client).Do(ctx, op)
	return err
}

func open(ctx context.Context, key string, endpoints []string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints[:1], Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	lease, err := client.Grant(ctx, ttlSeconds)
	if err != nil {
		return err
	}
	fmt.Println(key, "lease", lease.ID)
	renewals, err := client.KeepAlive(client.Ctx(), lease.ID)
	if err != nil {
		return err
	}
	<-renewals
	go func() {
		for range renewals {
		}
		fmt.Println(key, "lease-lost the keep-alive channel closed")
	}()
	go reportEvents(key, client.Watch(client.Ctx(), key))
	client.SetEndpoints(endpoints...)
	clients.Store(key, client)
	return nil
}

func reportEvents(key string, watch clientv3.WatchChan) {
	var response clientv3.WatchResponse
	for response = range watch {
		for range response.Events {
			fmt.Println(key, "event")
		}
	}
	fmt.Println(key, "watch-ended", response.Err())
}
