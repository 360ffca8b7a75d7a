// Command etcd is the etcd server, for prebuilt control planes that lack a recent one.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
