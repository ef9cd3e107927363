// Etcd-with-endpoint is the real etcd plus a failpoint endpoint that returns an empty list. The
// robustness suite skips its tests without that endpoint, so this build lets the suite be validated
// against etcd.
package main

import (
	"net/http"
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	if address := os.Getenv("GOFAIL_HTTP"); address != "" {
		empty := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		go func() { _ = http.ListenAndServe(address, empty) }()
	}
	etcdmain.Main(os.Args)
}
