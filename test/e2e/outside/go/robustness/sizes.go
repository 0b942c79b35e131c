package main

import (
	"context"
	"fmt"
	"math"
	"math/rand"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// The request limit, less room for the key.
const valueBytesMax = 1536<<10 - 256

// The put of this key makes the last revision.
const lastKey = "tombstone"

// etcd's traffic has only values of a few bytes. These puts and lists go to the same validators.
func writeAllSizes(writer *client.RecordingClient, seed int64, finish <-chan struct{}) {
	random := rand.New(rand.NewSource(seed))
	edges := []int{0, valueBytesMax}
	for at := 0; sleep(100*time.Millisecond, finish); at++ {
		// `settle` tells puts by their values, so only one is empty.
		size := 8 + random.Intn((valueBytesMax-8)>>random.Intn(14))
		if at < len(edges) {
			size = edges[at]
		}
		value := make([]byte, size)
		random.Read(value)
		ctx, cancel := context.WithTimeout(context.Background(), traffic.RequestTimeout)
		writer.Put(ctx, fmt.Sprint("sized/", at%4), string(value))
		if at%4 == 3 {
			writer.Range(ctx, "sized/", "sized0", 0, 0, false)
		}
		cancel()
	}
}

// One connection carries lists and two watches. The second is read only when the first has reached the last revision.
// Returns when both have. It uses plain gRPC, because etcd's client reads a stream whether or not its caller does.
func readBesideStalledWatch(endpoint string, finish <-chan struct{}) {
	connection, err := grpc.NewClient(strings.TrimPrefix(endpoint, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.WaitForReady(true)))
	must(err)
	defer connection.Close()
	list := func() error {
		_, err := pb.NewKVClient(connection).Range(context.Background(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		return err
	}
	go func() {
		for sleep(time.Second, finish) {
			list()
		}
	}()
	for next, isDone := int64(2), false; !isDone; {
		ctx, cancel := context.WithCancel(context.Background())
		reader, stalled := watchAll(ctx, connection, next), watchAll(ctx, connection, next)
		if isDone = reader.readToEnd(); isDone {
			must(list())
			for !stalled.readToEnd() {
				stalled = watchAll(ctx, connection, stalled.next)
			}
		}
		next = reader.next
		cancel()
	}
}

type watchOfAll struct {
	stream pb.Watch_WatchClient
	next   int64
}

func watchAll(ctx context.Context, connection *grpc.ClientConn, from int64) *watchOfAll {
	stream, err := pb.NewWatchClient(connection).Watch(ctx)
	must(err)
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from}
	stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	return &watchOfAll{stream, from}
}

// Returns false if a fault or a compaction has ended the watch before the last revision.
func (w *watchOfAll) readToEnd() bool {
	for {
		response, err := w.stream.Recv()
		if err != nil {
			return false
		} else if response.CompactRevision != 0 {
			w.next = response.CompactRevision + 1
			return false
		} else if response.Canceled {
			must(fmt.Errorf("a watch was cancelled: %s", response.CancelReason))
		}
		for at, event := range response.Events {
			revision := event.Kv.ModRevision
			if revision != w.next && (at == 0 || revision != w.next-1) {
				must(fmt.Errorf("a watch has got revision %d; wanted %d", revision, w.next))
			}
			w.next = revision + 1
			if string(event.Kv.Key) == lastKey {
				return true
			}
		}
	}
}

// Returns false if the traffic has finished meanwhile.
func sleep(duration time.Duration, finish <-chan struct{}) bool {
	select {
	case <-finish:
		return false
	case <-time.After(duration):
		return true
	}
}
