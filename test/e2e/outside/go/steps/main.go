// Steps runs a list of steps through etcd's own client: steps ENDPOINTS JSON. test/bench/shapes/steps.ts explains them, and
// has the same ones for kvraft's client. test/bench/steady/workloads.ts explains the steps that only this program has.
package main

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type step struct {
	Do, Prefix                                      string
	Callers, Count, Keys, First, Bytes, Batch, Rows int
	Kept, Ms, LargeEvery, LargeBytes, ListEvery     int
	Limit, Back                                     int64
	KeysOnly, Reverse, IsShared                     bool
	// The revision that lies Back before the start of the step, or 0.
	revision int64
}

var (
	ctx       = context.Background()
	endpoints = strings.Split(os.Args[1], ",")
	client    = connect(endpoints...)
	noise     = make([]byte, 1<<21)
	all       = clientv3.WithPrefix()
	echoes    []clientv3.WatchChan
	watchers  atomic.Int64
	// Counts the events of a burst that the watchers have not got yet.
	unseen    sync.WaitGroup
	isPatient = os.Getenv("PATIENT") == "1"
)

func (s step) key(at int) string {
	at = s.First + at%s.Keys
	return fmt.Sprintf("%steam-%03d/object-%09d", s.Prefix, at%101, at)
}

func (s step) anyKey() string { return s.key(rand.Intn(s.Keys)) }

func (s step) value() string { return string(noise[rand.Intn(1<<20):][:s.Bytes]) }

func (s step) write(at int, operationOf func(string) clientv3.Op) {
	var operations []clientv3.Op
	for each := s.Kept; each < s.Batch; each++ {
		operations = append(operations, operationOf(s.key(at*s.Batch+each)))
	}
	must(client.Txn(ctx).Then(operations...).Commit())
}

func (s step) request(at int) {
	past := clientv3.WithRev(s.revision)
	switch s.Do {
	case "fill":
		s.write(at, func(key string) clientv3.Op { return clientv3.OpPut(key, s.value()) })
	case "thin":
		s.write(at, func(key string) clientv3.Op { return clientv3.OpDelete(key) })
	case "put":
		must(client.Put(ctx, s.anyKey(), s.value()))
	case "get":
		expect(len(must(client.Get(ctx, s.anyKey(), past)).Kvs), s.Rows)
	case "seek":
		expect(len(must(client.Get(ctx, s.anyKey(), all)).Kvs), s.Rows)
	case "list":
		options := []clientv3.OpOption{all, past, clientv3.WithLimit(s.Limit)}
		if s.KeysOnly {
			options = append(options, clientv3.WithKeysOnly())
		}
		if s.Reverse {
			options = append(options, clientv3.WithSort(clientv3.SortByKey, clientv3.SortDescend))
		}
		expect(len(must(client.Get(ctx, s.Prefix, options...)).Kvs), s.Rows)
	case "count":
		expect(int(must(client.Get(ctx, s.Prefix, all, past, clientv3.WithCountOnly())).Count), s.Rows)
	case "update-and-list":
		s.Do = "fill"
		s.request(at)
		s.Do = "list"
		s.request(at)
	case "compare":
		exists := clientv3.Compare(clientv3.ModRevision(s.Prefix), ">", 0).WithPrefix()
		expect(len(must(client.Txn(ctx).If(exists).Then(clientv3.OpPut("flag", "")).Commit()).Responses), 1)
	case "clear":
		expect(int(must(client.Delete(ctx, s.Prefix, all)).Deleted), s.Rows)
	case "resume":
		receive(client.Watch(ctx, s.key(at), past), 1)
	case "replay":
		receive(client.Watch(ctx, s.Prefix, all, past, clientv3.WithPrevKV()), s.Rows)
	case "echo":
		for _, endpoint := range endpoints[len(echoes):] {
			echoes = append(echoes, connect(endpoint).Watch(ctx, s.Prefix, all, clientv3.WithCreatedNotify()))
			<-echoes[len(echoes)-1]
		}
		must(client.Put(ctx, s.anyKey(), s.value()))
		for _, watch := range echoes {
			receive(watch, 1)
		}
	case "watch":
		s.watch(at)
	case "burst":
		unseen.Add(s.Batch * int(watchers.Load()))
		var writers sync.WaitGroup
		for range s.Batch {
			writers.Go(func() { must(client.Put(ctx, s.anyKey(), s.value())) })
		}
		writers.Wait()
		unseen.Wait()
	case "lock":
		session := must(concurrency.NewSession(client))
		must(0, concurrency.NewMutex(session, s.Prefix+"lock").Lock(ctx))
		must(0, session.Close())
	case "update":
		if at%s.ListEvery == 0 {
			s.listInPages()
		}
		for !s.update(rand.Intn(s.Keys)) {
		}
	case "compact":
		must(client.Compact(ctx, must(client.Get(ctx, "flag")).Header.Revision-s.Back))
	case "defragment":
		for _, endpoint := range endpoints {
			must(client.Defragment(ctx, endpoint))
		}
	case "pause":
		time.Sleep(time.Duration(s.Ms) * time.Millisecond)
	case "probe":
		go probe()
	case "snapshot":
		must(io.Copy(io.Discard, must(client.Snapshot(ctx))))
	default:
		log.Fatalf("there is no step %q", s.Do)
	}
}

// watch opens a watch for the bursts that follow. Unless IsShared, it has a connection of its own.
func (s step) watch(at int) {
	own := client
	if !s.IsShared {
		own = connect(endpoints[at%len(endpoints)])
	}
	// The member may be behind, and must not send the events of an earlier round.
	from := clientv3.WithRev(must(own.Get(ctx, "flag")).Header.Revision + 1)
	updates := own.Watch(ctx, s.Prefix, all, from, clientv3.WithCreatedNotify())
	<-updates
	watchers.Add(1)
	go func() {
		for update := range updates {
			unseen.Add(-len(must(update.Events, update.Err())))
		}
	}()
}

// update reads a key and replaces it, as Kubernetes does. It returns false if another caller was quicker.
func (s step) update(at int) bool {
	if at%s.LargeEvery == 0 {
		s.Bytes = s.LargeBytes
	}
	key := s.key(at)
	isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", must(client.Get(ctx, key)).Kvs[0].ModRevision)
	return must(client.Txn(ctx).If(isUnchanged).Then(clientv3.OpPut(key, s.value())).Commit()).Succeeded
}

func (s step) listInPages() {
	rest := clientv3.WithRange(clientv3.GetPrefixRangeEnd(s.Prefix))
	for from, revision, more := s.Prefix, int64(0), true; more; {
		page := must(client.Get(ctx, from, rest, clientv3.WithRev(revision), clientv3.WithLimit(s.Limit)))
		if revision == 0 {
			revision = page.Header.Revision
		}
		from, more = string(page.Kvs[len(page.Kvs)-1].Key)+"\x00", page.More
	}
}

// probe prints the milliseconds of a small put and a get, until the program ends.
func probe() {
	own := connect(endpoints...)
	for range time.Tick(10 * time.Millisecond) {
		began := time.Now()
		must(own.Put(ctx, "probe", "v"))
		must(own.Get(ctx, "probe"))
		fmt.Println(time.Since(began).Seconds() * 1000)
	}
}

func main() {
	var steps []step
	must(0, json.Unmarshal([]byte(os.Args[2]), &steps))
	must(cryptorand.Read(noise))
	for _, s := range steps {
		if s.Back > 0 {
			s.revision = must(client.Get(ctx, "flag")).Header.Revision - s.Back
		}
		var begun atomic.Int64
		var callers sync.WaitGroup
		for range s.Callers {
			callers.Go(func() {
				for at := int(begun.Add(1)); at <= s.Count; at = int(begun.Add(1)) {
					s.request(at - 1)
				}
			})
		}
		callers.Wait()
	}
}

func connect(urls ...string) *clientv3.Client {
	options := []grpc.DialOption{grpc.WithChainUnaryInterceptor(repeatTimeouts)}
	return must(clientv3.New(clientv3.Config{Endpoints: urls, DialOptions: options}))
}

// repeatTimeouts lets the steps with PATIENT=1 survive an overloaded machine. It prints a line for each repetition.
func repeatTimeouts(
	ctx context.Context, method string, request, reply any,
	on *grpc.ClientConn, call grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	for attempt := 1; ; attempt++ {
		err := call(ctx, method, request, reply, on, options...)
		if status.Code(err) != codes.Unavailable || !isPatient || attempt == 10 {
			return err
		}
		fmt.Println("repeated")
	}
}

func receive(watch clientv3.WatchChan, events int) {
	for update := range watch {
		if events -= len(must(update.Events, update.Err())); events <= 0 {
			return
		}
	}
	log.Fatal("a watch has ended")
}

func expect(found, wanted int) {
	if found != wanted {
		log.Fatalf("the answer has %d, not %d", found, wanted)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
