// Load puts or gets keys through etcd's own client, and prints the requests per second.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	endpoints := flag.String("endpoints", "", "URLs, with commas")
	operation := flag.String("operation", "put", "put or get")
	callers := flag.Int("callers", 64, "requests at once")
	duration := flag.Duration("duration", 3*time.Second, "")
	flag.Parse()
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ","), DialTimeout: 10 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	value := strings.Repeat("v", 256)
	var count atomic.Int64
	var group sync.WaitGroup
	began := time.Now()
	for range *callers {
		group.Go(func() {
			for time.Since(began) < *duration {
				key := fmt.Sprintf("key/%05d", rand.Intn(10_000))
				var err error
				if *operation == "put" {
					_, err = client.Put(context.Background(), key, value)
				} else {
					_, err = client.Get(context.Background(), key)
				}
				if err != nil {
					log.Fatal(err)
				}
				count.Add(1)
			}
		})
	}
	group.Wait()
	fmt.Println(float64(count.Load())/time.Since(began).Seconds(), count.Load())
}
