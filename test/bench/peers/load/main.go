// A closed loop of puts or gets on one of kvraft's peers.
// Prints "ready" when all clients are connected, and then the result as one line of JSON.
package main

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const valueBytes = 256

var (
	name        = flag.String("system", "", "the name of the system")
	kind        = flag.String("kind", "put", "put, get, or fill, which puts each key once")
	clients     = flag.Int("clients", 64, "requests under way")
	connections = flag.Int("connections", 64, "connections, if the clients of the system can share them")
	seconds     = flag.Float64("seconds", 3, "the length of the run")
	keys        = flag.Int64("keys", 100_000, "different keys")

	filled, failures atomic.Int64
)

func main() {
	flag.Parse()
	// The load shares the processors with the servers, so it collects its garbage rarely.
	debug.SetGCPercent(800)
	opened := connectAll(systems[*name], flag.Args())
	fmt.Println("ready")
	start, cpuBefore := time.Now(), cpuUs()
	end := start.Add(time.Duration(*seconds * float64(time.Second)))
	byClient := make([][]time.Duration, *clients)
	var group sync.WaitGroup
	for at := range byClient {
		group.Go(func() { byClient[at] = loop(opened[at%len(opened)], end) })
	}
	group.Wait()
	took, cpu := time.Since(start), cpuUs()-cpuBefore
	latencies := slices.Concat(byClient...)
	if len(latencies) == 0 {
		log.Fatal("no request has succeeded")
	}
	slices.Sort(latencies)
	count := float64(len(latencies))
	ms := func(share float64) float64 { return latencies[int(min(count-1, count*share))].Seconds() * 1000 }
	json.NewEncoder(os.Stdout).Encode(map[string]any{
		"operations": count, "failures": failures.Load(), "seconds": took.Seconds(), "perSecond": count / took.Seconds(),
		"p50Ms": ms(0.5), "p99Ms": ms(0.99), "worstMs": ms(1), "clientCpuUs": cpu / count,
	})
}

func connectAll(system system, addresses []string) []connection {
	leader := findLeader(system, addresses)
	count := *clients
	if system.sharesConnections {
		count = min(count, *connections)
	}
	opened := make([]connection, count)
	for at := range opened {
		var err error
		if opened[at], err = system.connect(leader); err != nil {
			log.Fatal(err)
		}
	}
	return opened
}

func findLeader(system system, addresses []string) string {
	var err error
	for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(200 * time.Millisecond) {
		for _, address := range addresses {
			var node connection
			if node, err = system.connect(address); err != nil {
				continue
			}
			if err = node.prepare(); err == nil {
				return address
			}
		}
	}
	log.Fatalf("%s has no leader after a minute: %v", *name, err)
	return ""
}

// Runs one client, and returns the latencies of its successful requests.
func loop(node connection, end time.Time) (latencies []time.Duration) {
	key, value := []byte("key/000000000000"), make([]byte, valueBytes)
	for sent := time.Now(); *kind == "fill" || sent.Before(end); {
		number := rand.Int64N(*keys)
		if *kind == "fill" {
			if number = filled.Add(1) - 1; number >= *keys {
				break
			}
		}
		for at := len(key) - 1; key[at] != '/'; at, number = at-1, number/10 {
			key[at] = byte('0' + number%10)
		}
		err := request(node, string(key), value)
		now := time.Now()
		if err == nil {
			latencies = append(latencies, now.Sub(sent))
		} else if failures.Add(1) == 1 {
			log.Printf("%s: %v", *name, err)
		}
		sent = now
	}
	return latencies
}

func request(node connection, key string, value []byte) error {
	if *kind == "get" {
		length, err := node.get(key)
		if err == nil && length != valueBytes {
			return fmt.Errorf("the value of %s has %d bytes, wanted %d", key, length, valueBytes)
		}
		return err
	}
	for at := 0; at < valueBytes; at += 8 {
		binary.LittleEndian.PutUint64(value[at:], rand.Uint64())
	}
	return node.put(key, value)
}

func cpuUs() float64 {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1000
}
