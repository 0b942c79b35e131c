// The real etcd server, built from its Go module. It is the twin with which kvraft is compared.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
