// For each line of stdin, it takes a lock, puts the line, and prints what it reads back.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	"go.etcd.io/etcd/client/v3/concurrency"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	client, ctx := must(connect()), context.Background()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		session := must(concurrency.NewSession(client))
		must(0, concurrency.NewMutex(session, "shop/lock").Lock(ctx))
		must(client.Put(ctx, "shop/go", lines.Text()))
		value := must(client.Get(ctx, "shop/go")).Kvs[0].Value
		must(0, session.Close())
		fmt.Printf("%s\n", value)
	}
}
