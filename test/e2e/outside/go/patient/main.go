// Patient calls etcd's API until stdin ends, and never repeats a write. It exits at the first error, and at the first
// answer which shows that a write was lost or applied twice.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

var endpoints = flag.String("endpoints", "", "URLs, separated by commas")

func main() {
	flag.Parse()
	ctx := context.Background()
	client := must(clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ",")}))
	locks := v3lockpb.NewLockClient(client.ActiveConnection())
	large := strings.Repeat("v", 50_000)
	steps := map[string]func(key string, round int64){
		"put": func(key string, round int64) {
			must(client.Put(ctx, key, "v"))
			check(must(client.Get(ctx, key)).Kvs[0].Version == round+1, "each put makes one version")
		},
		"txn": func(key string, round int64) {
			isNext := clientv3.Compare(clientv3.Version(key), "=", round)
			answer := must(client.Txn(ctx).If(isNext).Then(clientv3.OpPut(key, large), clientv3.OpGet(key)).Commit())
			check(answer.Succeeded, "a transaction runs once")
			check(string(answer.Responses[1].GetResponseRange().Kvs[0].Value) == large, "a large result is whole")
		},
		"lease": func(key string, _ int64) {
			id := must(client.Grant(ctx, 60)).ID
			must(client.KeepAliveOnce(ctx, id))
			held := must(locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(id)}))
			must(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key}))
			must(client.Revoke(ctx, id))
		},
	}
	var isOver atomic.Bool
	var rounds atomic.Int64
	var running sync.WaitGroup
	repeat := func(key string, pause time.Duration, step func(string, int64)) {
		running.Go(func() {
			for round := int64(0); !isOver.Load(); round++ {
				step(key, round)
				rounds.Add(1)
				time.Sleep(pause)
			}
		})
	}
	for name, step := range steps {
		for at := range 3 {
			repeat(fmt.Sprintf("%s/%d", name, at), 10*time.Millisecond, step)
		}
	}
	// The compactions stay far behind, so that they end no watch of another client.
	var last atomic.Int64
	repeat("compact", 100*time.Millisecond, func(key string, _ int64) {
		if revision := must(client.Put(ctx, key, "v")).Header.Revision / 2; revision > last.Swap(revision) {
			must(client.Compact(ctx, revision))
		}
	})
	fmt.Println("running")
	must(io.Copy(io.Discard, os.Stdin))
	isOver.Store(true)
	running.Wait()
	fmt.Printf("no error in %d rounds\n", rounds.Load())
}

func check(holds bool, rule string) {
	if !holds {
		log.Fatal("violated: ", rule)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}
