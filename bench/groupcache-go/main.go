// Groupcache-go measures groupcache for Go in the same way that bench/groupcache.mjs measures
// Portal's. One process owns the keys, and the other requests them.
//
//	groupcache-go own OWN-URL OTHER-URL
//	groupcache-go ask OWN-URL OTHER-URL SECONDS
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/golang/groupcache"
)

const (
	keyCount   = 1_000
	valueBytes = 256
)

type figures struct {
	Rate      float64 `json:"rate"`
	CPUMicros float64 `json:"cpuMicros"`
}

func main() {
	role, own, other := os.Args[1], os.Args[2], os.Args[3]
	pool := groupcache.NewHTTPPool(own)
	pool.Set(own, other)
	// Keep an idle connection for every caller. The default is two.
	transport := &http.Transport{MaxIdleConnsPerHost: 200}
	pool.Transport = func(context.Context) http.RoundTripper { return transport }
	value := make([]byte, valueBytes)
	load := func(_ context.Context, _ string, dest groupcache.Sink) error { return dest.SetBytes(value) }
	bytesMax := int64(64 << 20)
	if role == "ask" {
		// The cache is too small to hold copies, so every get goes to the owner.
		bytesMax = 8 << 10
	}
	remote := groupcache.NewGroup("remote", bytesMax, groupcache.GetterFunc(load))
	local := groupcache.NewGroup("local", 64<<20, groupcache.GetterFunc(load))
	go func() { panic(http.ListenAndServe(strings.TrimPrefix(own, "http://"), pool)) }()
	if role == "own" {
		fmt.Println("ready")
		select {}
	}

	var ownKeys, otherKeys []string
	for i := 0; i < keyCount; i++ {
		key := "users/" + strconv.Itoa(i)
		if _, isRemote := pool.PickPeer(key); isRemote {
			otherKeys = append(otherKeys, key)
		} else {
			ownKeys = append(ownKeys, key)
		}
	}
	seconds, _ := strconv.ParseFloat(os.Args[4], 64)
	duration := time.Duration(seconds * float64(time.Second))
	results := map[string]figures{
		"local":     measure(local, ownKeys, 1, duration),
		"remote1":   measure(remote, otherKeys, 1, duration),
		"remote100": measure(remote, otherKeys, 100, duration),
	}
	text, _ := json.Marshal(results)
	fmt.Println(string(text))
}

// measure gets each key once to warm up, and then gets keys as fast as possible for the duration.
func measure(group *groupcache.Group, keys []string, callers int, duration time.Duration) figures {
	get := func(key string) {
		var view groupcache.ByteView
		if err := group.Get(context.Background(), key, groupcache.ByteViewSink(&view)); err != nil {
			panic(err)
		}
		if view.Len() != valueBytes {
			panic("wrong value")
		}
	}
	for _, key := range keys {
		get(key)
	}
	var done atomic.Int64
	var wait sync.WaitGroup
	cpuBefore, startedAt := cpuSeconds(), time.Now()
	for caller := 0; caller < callers; caller++ {
		wait.Add(1)
		go func(at int) {
			defer wait.Done()
			count := int64(0)
			for ; count&255 != 0 || time.Since(startedAt) < duration; count++ {
				get(keys[at])
				if at += callers; at >= len(keys) {
					at = (at + 1) % callers
				}
			}
			done.Add(count)
		}(caller)
	}
	wait.Wait()
	count := float64(done.Load())
	return figures{
		Rate:      count / time.Since(startedAt).Seconds(),
		CPUMicros: (cpuSeconds() - cpuBefore) / count * 1e6,
	}
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	seconds := func(t syscall.Timeval) float64 { return float64(t.Sec) + float64(t.Usec)/1e6 }
	return seconds(usage.Utime) + seconds(usage.Stime)
}
