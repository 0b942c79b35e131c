// Load runs one workload through etcd's own client, and prints the requests per second, their number, and their p99 and
// median in ms.
// With -prepare, it writes the data of the workload instead. test/bench/etcd/workloads.ts has the same ones for kvraft's client.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var (
	ctx          = context.Background()
	config       = clientv3.Config{DialTimeout: time.Minute}
	client       *clientv3.Client
	clients      []*clientv3.Client
	medium       = strings.Repeat("v", 16_384)
	small, large = strings.Repeat("v", 256), strings.Repeat("v", 2048)
	callers      = flag.Int("callers", 64, "requests at once")
)

type workload struct {
	prepare func()
	// Returns the request that one caller repeats.
	begin func(caller int) func()
}

var workloads = map[string]workload{
	"put": {func() {}, each(func() { must(client.Put(ctx, keyOf(rand.Intn(10_000)), small)) })},
	"get": {fill(10_000, small), each(func() { must(client.Get(ctx, keyOf(rand.Intn(10_000)))) })},
	"page": {fill(50_000, large), each(func() {
		first := rand.Intn(49_500)
		page := must(client.Get(ctx, keyOf(first), clientv3.WithRange("key0"), clientv3.WithLimit(500)))
		expect(len(page.Kvs) == 500 && int(page.Count) == 50_000-first)
	})},
	"queue": {func() { wear(300_000, keyOf); must(client.Put(ctx, keyOf(300_000), small)) }, each(func() {
		expect(len(must(client.Get(ctx, "key/", clientv3.WithFirstKey()...)).Kvs) == 1)
	})},
	"lock": {func() { wear(20_000, func(int) string { return fmt.Sprintf("key/%016x", rand.Int63()) }) }, func(int) func() {
		mutex := concurrency.NewMutex(must(concurrency.NewSession(client)), "key")
		return func() { expect(mutex.Lock(ctx) == nil && mutex.Unlock(ctx) == nil) }
	}},
	"compare":   {fill(50_000, large), compareAndPut},
	"paced":     {fill(5_000, large), compareAndPut},
	"overwrite": {fill(50_000, large), compareAndPut},
	"quiet-get": {func() {}, each(func() { must(client.Get(ctx, "quiet")) })},
	"quiet-put": {func() {}, each(func() { must(client.Put(ctx, "quiet", small)) })},
	"lists":     {fill(500, large), each(func() { must(client.Get(ctx, "key/", clientv3.WithPrefix())) })},
	"large": {func() {}, func(int) func() {
		value := strings.Repeat("v", 1_000_000)
		return func() { must(client.Put(ctx, "large", value)) }
	}},
	"puts": {func() {}, func(caller int) func() {
		own := clients[caller%len(clients)]
		return func() { must(own.Put(ctx, keyOf(rand.Intn(50_000)), small)) }
	}},
	"puts-16k": {func() {}, each(func() { must(client.Put(ctx, keyOf(rand.Intn(50_000)), medium)) })},
	"batches": {func() {}, each(func() {
		var operations []clientv3.Op
		for at := range 100 {
			operations = append(operations, clientv3.OpPut(keyOf(500*at+rand.Intn(500)), small))
		}
		must(client.Txn(ctx).Then(operations...).Commit())
	})},
	"watches": {func() {}, func(caller int) func() {
		for range 10_000 / *callers {
			events := client.Watch(ctx, "watched")
			go func() {
				for range events {
				}
			}()
		}
		return func() { must(client.Put(ctx, "watched", small)) }
	}},
	"txn": {func() {}, func(caller int) func() {
		key := fmt.Sprint("txn/", caller)
		revision := must(client.Put(ctx, key, small)).Header.Revision
		return func() {
			isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
			answer := must(client.Txn(ctx).If(isUnchanged).Then(clientv3.OpPut(key, small)).Commit())
			expect(answer.Succeeded)
			revision = answer.Header.Revision
		}
	}},
	"list": {func() {
		inBatches(500, func(at int) clientv3.Op { return clientv3.OpPut("list/"+keyOf(at), small) })
	}, each(func() { expect(len(must(client.Get(ctx, "list/", clientv3.WithPrefix())).Kvs) == 500) })},
	"watch": {func() {}, func(caller int) func() {
		key := fmt.Sprint("watch/", caller)
		events := client.Watch(ctx, key, clientv3.WithRev(must(client.Put(ctx, key, small)).Header.Revision+1))
		return func() {
			revision := must(client.Put(ctx, key, small)).Header.Revision
			page := <-events
			// A member of etcd may refuse a token that another one has just issued.
			if page.Err() != nil {
				log.Print(page.Err())
				events = client.Watch(ctx, key, clientv3.WithRev(revision))
				page = <-events
			}
			expect(len(must(page.Events, page.Err())) == 1)
		}
	}},
	"mutex": {func() {}, func(caller int) func() {
		mutex := concurrency.NewMutex(must(concurrency.NewSession(client)), fmt.Sprint("mutex/", caller))
		return func() { expect(mutex.Lock(ctx) == nil && mutex.Unlock(ctx) == nil) }
	}},
	"keep-alive": {func() {}, keepLeases},
	"renew": {func() {}, func(int) func() {
		lease := must(client.Grant(ctx, 60)).ID
		return func() { must(client.KeepAliveOnce(ctx, lease)) }
	}},
	"login": {func() {}, each(func() {
		own := must(clientv3.New(config))
		defer own.Close()
		must(own.Get(ctx, "none"))
	})},
	"mixed": {fill(100_000, small), func(caller int) func() {
		zipf := rand.NewZipf(rand.New(rand.NewSource(int64(caller))), 1.01, 1, 99_999)
		return func() {
			if key := keyOf(int(zipf.Uint64())); rand.Intn(2) == 0 {
				must(client.Get(ctx, key))
			} else {
				must(client.Put(ctx, key, small))
			}
		}
	}},
}

var (
	revisions []int64
	// The writes whose event the watch has not got yet.
	unseen      sync.WaitGroup
	isMeasuring atomic.Bool
)

// Each caller has keys of its own, and knows their revisions.
func compareAndPut(caller int) func() {
	if caller == 0 {
		list := must(client.Get(ctx, "key/", clientv3.WithPrefix(), clientv3.WithKeysOnly()))
		for _, record := range list.Kvs {
			revisions = append(revisions, record.ModRevision)
		}
		go func() {
			from := clientv3.WithRev(list.Header.Revision + 1)
			for page := range client.Watch(ctx, "key/", clientv3.WithPrefix(), clientv3.WithPrevKV(), from) {
				expect(page.Err() == nil)
				for _, event := range page.Events {
					expect(len(event.PrevKv.Value) == len(large))
					unseen.Done()
				}
			}
		}()
	}
	return func() {
		at := caller + *callers*rand.Intn(len(revisions) / *callers)
		isUnchanged := clientv3.Compare(clientv3.ModRevision(keyOf(at)), "=", revisions[at])
		unseen.Add(1)
		answer := must(client.Txn(ctx).If(isUnchanged).Then(clientv3.OpPut(keyOf(at), large)).Commit())
		expect(answer.Succeeded)
		revisions[at] = answer.Header.Revision
	}
}

// Each caller has a client of its own, which keeps five leases alive. A request only waits for the next renewal.
func keepLeases(caller int) func() {
	own, renewals := clients[caller%len(clients)], make(chan bool, 100)
	for range 5 {
		answers := must(own.KeepAlive(ctx, must(own.Grant(ctx, 10)).ID))
		go func() {
			for range answers {
				if isMeasuring.Load() {
					renewals <- true
				}
			}
			log.Fatal("a lease is lost")
		}()
	}
	return func() { <-renewals }
}

func main() {
	endpoints := flag.String("endpoints", "", "URLs, with commas")
	name := flag.String("workload", "put", "")
	prepares := flag.Bool("prepare", false, "")
	duration := flag.Duration("duration", 3*time.Second, "")
	total := flag.Int64("count", 0, "ends after so many requests instead, and compacts the history before them")
	rate := flag.Float64("rate", math.Inf(1), "requests per second")
	connections := flag.Int("connections", 1, "clients that the callers of the workloads puts and keep-alive share")
	ca := flag.String("cacert", "", "")
	flag.StringVar(&config.Username, "user", "", "")
	flag.StringVar(&config.Password, "password", "", "")
	flag.Parse()
	config.Endpoints = strings.Split(*endpoints, ",")
	if *ca != "" {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		expect(config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*ca))))
	}
	for range *connections {
		client = must(clientv3.New(config))
		clients = append(clients, client)
	}
	if *prepares {
		workloads[*name].prepare()
		return
	}
	var requests []func()
	for caller := range *callers {
		requests = append(requests, workloads[*name].begin(caller))
	}
	first := must(client.Get(ctx, "none")).Header.Revision
	// The caller begins to measure here.
	fmt.Println("ready")
	isMeasuring.Store(true)
	var count, tickets atomic.Int64
	var group sync.WaitGroup
	began := time.Now()
	times := make([][]time.Duration, *callers)
	for caller, request := range requests {
		group.Go(func() {
			for ; count.Load() < *total || (*total == 0 && time.Since(began) < *duration); count.Add(1) {
				due := time.Duration(float64(tickets.Add(1)) / *rate * float64(time.Second))
				time.Sleep(due - time.Since(began))
				sent := time.Now()
				request()
				times[caller] = append(times[caller], time.Since(sent))
			}
		})
	}
	group.Wait()
	unseen.Wait()
	if *total > 0 {
		must(client.Compact(ctx, first, clientv3.WithCompactPhysical()))
	}
	all := slices.Concat(times...)
	slices.Sort(all)
	fmt.Println(float64(count.Load())/time.Since(began).Seconds(), count.Load(), 1000*all[len(all)*99/100].Seconds(), 1000*all[len(all)/2].Seconds())
}

func keyOf(at int) string { return fmt.Sprintf("key/%06d", at) }

func each(request func()) func(int) func() { return func(int) func() { return request } }

func fill(count int, value string) func() {
	return func() { inBatches(count, func(at int) clientv3.Op { return clientv3.OpPut(keyOf(at), value) }) }
}

func wear(count int, nameOf func(int) string) {
	names := make([]string, count)
	inBatches(count, func(at int) clientv3.Op { names[at] = nameOf(at); return clientv3.OpPut(names[at], "") })
	inBatches(count, func(at int) clientv3.Op { return clientv3.OpDelete(names[at]) })
}

func inBatches(count int, operationOf func(int) clientv3.Op) {
	for first := 0; first < count; first += 100 {
		var operations []clientv3.Op
		for at := first; at < first+100; at++ {
			operations = append(operations, operationOf(at))
		}
		must(client.Txn(ctx).Then(operations...).Commit())
	}
}

func expect(isRight bool) {
	if !isRight {
		log.Panic("the answer is wrong")
	}
}

func must[Answer any](answer Answer, err error) Answer {
	if err != nil {
		log.Fatal(err)
	}
	return answer
}
