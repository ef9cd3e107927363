package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"runtime"
	"strings"
	"sync"

	"google.golang.org/protobuf/types/known/wrapperspb"
)

type memory struct{ live, resident, allocated int64 }

// measureMemory runs the server and the clients in this process. It prints the additional memory in
// use while the server holds all unary calls, and the total heap allocation once the calls have
// finished.
func measureMemory(connections, calls int) {
	var arrived, released sync.WaitGroup
	address := serve(func() {
		arrived.Done()
		released.Wait()
	})
	clients := dial(address.String(), connections)
	round := func(count int) memory {
		var done sync.WaitGroup
		arrived.Add(count)
		released.Add(1)
		for i := range count {
			done.Go(func() {
				err := clients[i%connections].Invoke(context.Background(), unaryPath, newMessage(), new(wrapperspb.BytesValue))
				if err != nil {
					log.Fatal(err)
				}
			})
		}
		arrived.Wait()
		during := liveMemory()
		released.Done()
		done.Wait()
		return during
	}
	round(100)
	before := liveMemory()
	during := round(calls)
	result := "{\"liveBytes\":%d,\"residentBytes\":%d,\"garbageBytes\":%d}\n"
	fmt.Printf(result, during.live-before.live, during.resident-before.resident, liveMemory().allocated-before.allocated)
}

func liveMemory() memory {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	pages, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		log.Fatal(err)
	}
	resident := number(strings.Fields(string(pages))[1]) * os.Getpagesize()
	return memory{int64(stats.HeapAlloc + stats.StackInuse), int64(resident), int64(stats.TotalAlloc)}
}
