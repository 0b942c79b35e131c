package main

import (
	"context"
	"fmt"
	"log"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	client, ctx := must(connect()), context.Background()
	defer client.Close()

	// The session's lease holds the registration and the lock. Done() closes if it is lost.
	session := must(concurrency.NewSession(client, concurrency.WithTTL(10)))
	defer session.Close()
	must(client.Put(ctx, "shop/workers/go", "up", clientv3.WithLease(session.Lease())))

	// A watch from the next revision of a read misses nothing.
	workers := must(client.Get(ctx, "shop/workers/", clientv3.WithPrefix()))
	fmt.Println("workers:", workers.Count)
	orders := client.Watch(ctx, "shop/orders/", clientv3.WithPrefix(), clientv3.WithRev(workers.Header.Revision+1))

	// IsOwner makes the cluster refuse the write if the lock has been lost.
	lock := concurrency.NewMutex(session, "shop/locks/orders")
	must(0, lock.Lock(ctx))
	order := clientv3.OpPut("shop/orders/"+text("tea/green")+"/"+number(12), `{"count":2}`)
	fmt.Println("written:", must(client.Txn(ctx).If(lock.IsOwner()).Then(order).Commit()).Succeeded)
	must(0, lock.Unlock(ctx))

	change := <-orders
	must(0, change.Err())
	fmt.Printf("changed: %s\n", change.Events[0].Kv.Key)
	fmt.Println("requests:", increment(ctx, client, "shop/requests", 60))
}

// text and number encode the parts of an array key.
var text = strings.NewReplacer("~", "~0", "/", "~1").Replace

func number(value uint64) string {
	digits := strconv.FormatUint(value, 10)
	return fmt.Sprintf("~%c%s", 'a'+len(digits)-1, digits)
}

// increment counts within a window of seconds, like Python's db.increment(key, ttl=seconds).
func increment(ctx context.Context, client *clientv3.Client, key string, seconds int64) int {
	for {
		// A plain put would remove the TTL, and the window would never end.
		count, revision, lifetime := 1, int64(0), clientv3.WithIgnoreLease()
		if found := must(client.Get(ctx, key)).Kvs; len(found) > 0 {
			count, revision = must(strconv.Atoi(string(found[0].Value)))+1, found[0].ModRevision
		} else {
			lifetime = clientv3.WithLease(must(client.Grant(ctx, seconds)).ID)
		}
		unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
		put := clientv3.OpPut(key, strconv.Itoa(count), lifetime)
		if must(client.Txn(ctx).If(unchanged).Then(put).Commit()).Succeeded {
			return count
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
