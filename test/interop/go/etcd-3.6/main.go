// The etcd server that kubeadm 1.34 installs. test/deploy/kubeadm.test.mjs converts its data.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
