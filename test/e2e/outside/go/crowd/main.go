// Crowd keeps one lease for each of many clients, which log in as many users. After a line on stdin, each client opens a
// watch, for which it logs in again. Crowd prints the milliseconds until one more client has written a key and until all have
// a watch, and the number of lost leases.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var (
	endpoints = flag.String("endpoints", "", "URLs, separated by commas")
	cacert    = flag.String("cacert", "", "the file of the CA")
	user      = flag.String("user", "", "an administrator")
	password  = flag.String("password", "", "the administrator's password")
	users     = flag.Int("users", 200, "the number of users")
	clients   = flag.Int("clients", 1000, "the number of clients")
)

const leaseSeconds = 15

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	admin := connect(*user, *password)
	must(admin.RoleAdd(ctx, "crowd"))
	must(admin.RoleGrantPermission(ctx, "crowd", "a", "b", clientv3.PermissionType(clientv3.PermReadWrite)))
	for at := range *users {
		must(admin.UserAdd(ctx, nameOf(at), "password of "+nameOf(at)))
		must(admin.UserGrantRole(ctx, nameOf(at), "crowd"))
	}
	var all []*clientv3.Client
	var lost atomic.Int64
	for at := range *clients {
		client := connect(nameOf(at), "password of "+nameOf(at))
		all = append(all, client)
		renewals := must(client.KeepAlive(ctx, must(client.Grant(ctx, leaseSeconds)).ID))
		go func() {
			for range renewals {
			}
			lost.Add(1)
		}()
	}
	fmt.Println("ready")
	must(bufio.NewReader(os.Stdin).ReadString('\n'))
	start := time.Now()
	var watching sync.WaitGroup
	var written time.Duration
	watching.Go(func() {
		for ctx.Err() == nil {
			if _, err := admin.Put(ctx, "first", ""); err == nil {
				written = time.Since(start)
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	for _, client := range all {
		watching.Go(func() {
			for ctx.Err() == nil {
				if first := <-client.Watch(ctx, "a", clientv3.WithCreatedNotify()); first.Created && first.Err() == nil {
					return
				}
				time.Sleep(time.Second)
			}
		})
	}
	watching.Wait()
	elapsed := time.Since(start)
	time.Sleep(leaseSeconds * time.Second)
	fmt.Println(written.Milliseconds(), elapsed.Milliseconds(), lost.Load())
}

func nameOf(at int) string {
	return fmt.Sprintf("user%d", at%*users)
}

func connect(name, password string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(*endpoints, ","),
		TLS:       must(transport.TLSInfo{TrustedCAFile: *cacert}.ClientConfig()),
		Username:  name,
		Password:  password,
		Logger:    zap.NewNop(),
	}))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}
