// Clients of etcd that must outlive faults. Each argument, NAME=ENDPOINTS, makes one client with a watch, a session,
// a held lock, a waiter for that lock, and a writer. The program never opens any of them again, and fails when one ends.
//
// It prints "ok ready". For each line of input, it checks that all clients are served, and prints "ok LINE".
// At the end of the input, the sessions must be renewed and the waiters must get their locks.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	patience       = 40 * time.Second
	sessionSeconds = 60
	valueBytesMax  = 1536*1024 - 256
)

var (
	user     = flag.String("user", "", "the user")
	password = flag.String("password", "", "the user's password")
	seed     = flag.Int64("seed", 1, "the seed of the values' sizes")
	forever  = context.Background()
)

type survivor struct {
	*clientv3.Client
	name     string
	watched  atomic.Int64
	sessions []*concurrency.Session
	held     *concurrency.Mutex
	released atomic.Bool
	acquired atomic.Bool
}

func main() {
	flag.Parse()
	var all []*survivor
	for _, route := range flag.Args() {
		name, endpoints, _ := strings.Cut(route, "=")
		all = append(all, start(name, strings.Split(endpoints, ",")))
	}
	step := func(name string, do func(*survivor)) {
		var group sync.WaitGroup
		for _, s := range all {
			group.Go(func() { do(s) })
		}
		group.Wait()
		fmt.Println("ok", name)
	}
	step("ready", (*survivor).fill)
	for index, s := range all {
		go s.write(rand.New(rand.NewSource(*seed + int64(index))))
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		step(lines.Text(), func(s *survivor) { s.check(100_000) })
	}
	step("finished", (*survivor).finish)
}

func start(name string, endpoints []string) *survivor {
	s := &survivor{name: name}
	quickly := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, MaxDelay: 500 * time.Millisecond}
	var err error
	s.Client, err = clientv3.New(clientv3.Config{
		Endpoints: endpoints, Username: *user, Password: *password, DialTimeout: patience, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: quickly, MinConnectTimeout: patience})},
	})
	s.must("connect", err)
	responses := s.Watch(forever, s.key(""), clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-responses
	go s.watch(responses)

	lock := name + "/lock"
	s.held = concurrency.NewMutex(s.session(), lock)
	s.must("lock", s.held.Lock(forever))
	waiter := concurrency.NewMutex(s.session(), lock)
	go func() {
		s.must("wait for the lock", waiter.Lock(forever))
		if !s.released.Load() {
			log.Fatalf("%s: the lock has two holders", name)
		}
		s.acquired.Store(true)
	}()
	return s
}

func (s *survivor) session() *concurrency.Session {
	session, err := concurrency.NewSession(s.Client, concurrency.WithTTL(sessionSeconds))
	s.must("open a session", err)
	s.sessions = append(s.sessions, session)
	go func() {
		<-session.Done()
		log.Fatalf("%s: a session has ended", s.name)
	}()
	return session
}

// No key is deleted, so a lost or repeated event shows in the versions of its key.
func (s *survivor) watch(responses clientv3.WatchChan) {
	versions := map[string]int64{}
	for response := range responses {
		s.must("watch", response.Err())
		for _, event := range response.Events {
			key := string(event.Kv.Key)
			versions[key]++
			if before := s.watched.Swap(event.Kv.ModRevision); before >= event.Kv.ModRevision || event.Kv.Version != versions[key] {
				log.Fatalf("%s: after revision %d, event %d of %s has version %d and revision %d",
					s.name, before, versions[key], key, event.Kv.Version, event.Kv.ModRevision)
			}
		}
	}
	log.Fatalf("%s: the watch has ended", s.name)
}

// Before the faults, only an election may fail a put. A proxy may not.
func (s *survivor) fill() {
	for index := range 50 {
		if _, err := s.put(index, 20_000, patience); !errors.As(err, new(rpctypes.EtcdError)) {
			s.must("put before the faults", err)
		}
	}
	s.check(valueBytesMax)
}

func (s *survivor) write(random *rand.Rand) {
	for range time.Tick(300 * time.Millisecond) {
		_, err := s.put(random.Intn(10), random.Intn(100_000)>>random.Intn(16), 2*time.Second)
		s.succeeded("put", err)
	}
}

func (s *survivor) check(valueBytes int) {
	s.await("a list", func() bool {
		limited, cancel := context.WithTimeout(forever, patience)
		defer cancel()
		_, err := s.Get(limited, s.key(""), clientv3.WithPrefix())
		return s.succeeded("list", err)
	})
	var last *clientv3.PutResponse
	s.await("a large put", func() bool {
		var err error
		last, err = s.put("large", valueBytes, patience)
		return s.succeeded("put", err)
	})
	s.await("the watch to reach the last revision", func() bool { return s.watched.Load() >= last.Header.Revision })
}

func (s *survivor) finish() {
	var renewals []<-chan *clientv3.LeaseKeepAliveResponse
	for _, session := range s.sessions {
		// This listens to the session's own keep-alives.
		renewed, err := s.KeepAlive(forever, session.Lease())
		s.must("keep alive", err)
		renewals = append(renewals, renewed)
	}
	s.check(valueBytesMax)
	for _, renewed := range renewals {
		s.await("a renewal", func() bool { return len(renewed) > 0 })
	}
	s.released.Store(true)
	s.await("the unlock", func() bool { return s.succeeded("unlock", s.held.Unlock(forever)) })
	s.await("the lock", s.acquired.Load)
}

func (s *survivor) key(name any) string { return fmt.Sprintf("%s/data/%v", s.name, name) }

func (s *survivor) put(name any, bytes int, limit time.Duration) (*clientv3.PutResponse, error) {
	limited, cancel := context.WithTimeout(forever, limit)
	defer cancel()
	return s.Put(limited, s.key(name), strings.Repeat("v", bytes))
}

// A fault may fail a request, but never with a code that blames the client. Proxies reset streams as Internal or Canceled.
func (s *survivor) succeeded(action string, err error) bool {
	code := status.Code(err)
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		code = known.Code()
	} else if errors.Is(err, context.DeadlineExceeded) {
		code = codes.DeadlineExceeded
	}
	if code != codes.Unavailable && code != codes.DeadlineExceeded && code != codes.Internal && code != codes.Canceled {
		s.must(action, err)
	}
	return err == nil
}

func (s *survivor) await(what string, holds func() bool) {
	timer := time.AfterFunc(patience, func() { log.Fatalf("%s: waited in vain for %s", s.name, what) })
	defer timer.Stop()
	for !holds() {
		time.Sleep(50 * time.Millisecond)
	}
}

func (s *survivor) must(action string, err error) {
	if err != nil {
		log.Fatalf("%s: cannot %s: %v", s.name, action, err)
	}
}
