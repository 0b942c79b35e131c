// Micro starts and stops ten services at once in go-micro's registry: micro ADDRESSES ROUNDS. After each step it prints how
// many of them the registry's cache has. The cache reads only the first event of each watch response.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"go-micro.dev/v5/registry"
	"go-micro.dev/v5/registry/cache"
	"go-micro.dev/v5/registry/etcd"
)

const name = "greeter"

func connect() registry.Registry {
	return etcd.NewEtcdRegistry(registry.Addrs(strings.Split(os.Args[1], ",")...))
}

func service(id, address string) *registry.Service {
	return &registry.Service{Name: name, Version: "1", Nodes: []*registry.Node{{Id: id, Address: address}}}
}

func register(r registry.Registry, s *registry.Service) error {
	return r.Register(s, registry.RegisterTTL(time.Hour))
}

func main() {
	rounds, err := strconv.Atoi(os.Args[2])
	check(err)
	// The cache never expires, so only its watch can change it.
	resident, cached, marks := connect(), cache.New(connect(), cache.WithTTL(time.Hour)), 0
	// The resident changes its address until the cache shows that. The cache has then passed all earlier changes.
	countCached := func() int {
		for first := marks + 1; marks < first+3000; time.Sleep(20 * time.Millisecond) {
			marks++
			check(register(resident, service("resident", strconv.Itoa(marks))))
			services, err := cached.GetService(name)
			// The cache is filled by a serializable read, which a follower may answer before it has the first registration.
			if first == 1 && errors.Is(err, registry.ErrNotFound) {
				continue
			}
			check(err)
			for _, node := range services[0].Nodes {
				if mark, _ := strconv.Atoi(node.Address); mark >= first {
					return len(services[0].Nodes) - 1
				}
			}
		}
		log.Fatal("the cache does not follow the registry")
		return 0
	}
	// The first count fills the cache, and the second waits for its watch.
	countCached()
	countCached()
	var registries [10]registry.Registry
	for at := range registries {
		registries[at] = connect()
	}
	together := func(step func(registry.Registry, *registry.Service) error) int {
		var group sync.WaitGroup
		for at, own := range registries {
			group.Go(func() { check(step(own, service(fmt.Sprint("node-", at), fmt.Sprint("host-", at, ":80")))) })
		}
		group.Wait()
		return countCached()
	}
	for range rounds {
		started := together(register)
		stopped := together(func(r registry.Registry, s *registry.Service) error { return r.Deregister(s) })
		fmt.Println(started, "after the start,", stopped, "after the stop")
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
