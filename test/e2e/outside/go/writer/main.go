// Writer puts numbered keys through etcd's own client, prints each acknowledged key, and ends at the first error.
// With -list, it prints the keys that the server has with their right values.
package main

import (
	"context"
	"flag"
	"fmt"
	"hash/crc32"
	"log"
	"math/rand"
	"sync"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	prefix  = flag.String("prefix", "key", "of all keys")
	size    = flag.Int("bytes", 8000, "of a value")
	count   = flag.Int64("count", 100_000, "of puts")
	callers = flag.Int("callers", 8, "puts at once")
	list    = flag.Bool("list", false, "read instead")
)

func main() {
	flag.Parse()
	ctx := context.Background()
	client := must(clientv3.NewFromURL("127.0.0.1:2379"))
	noise := make([]byte, *size+1<<20)
	rand.New(rand.NewSource(1)).Read(noise)
	valueOf := func(key []byte) string { return string(noise[crc32.ChecksumIEEE(key)>>12:][:*size]) }
	if *list {
		for _, pair := range must(client.Get(ctx, *prefix, clientv3.WithPrefix())).Kvs {
			if string(pair.Value) == valueOf(pair.Key) {
				fmt.Println(string(pair.Key))
			}
		}
		return
	}
	var last atomic.Int64
	var running sync.WaitGroup
	for range *callers {
		running.Go(func() {
			for number := last.Add(1); number <= *count; number = last.Add(1) {
				key := fmt.Sprintf("%s/%d", *prefix, number)
				must(client.Put(ctx, key, valueOf([]byte(key))))
				fmt.Println(key)
			}
		})
	}
	running.Wait()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
