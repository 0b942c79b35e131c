package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// A watchStream notes what each of its watches has got. shapes.go compares how events are divided among responses.
type watchStream struct {
	stream    pb.Watch_WatchClient
	cancel    func()
	responses chan *pb.WatchResponse
	seen      map[int64][]string
	open      map[int64]bool
}

func (t *twin) openStreams() {
	t.as("root", func() {
		for _, s := range t.sides {
			if s.watches != nil {
				s.watches.cancel()
				s.slow.cancel()
			}
			s.watches, s.slow = t.openStream(s, 100_000), t.openStream(s, 0)
			all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, PrevKv: true, StartRevision: t.revision + 1}
			s.slow.stream.Send(createRequest(all))
			s.slow.await(patience, func(r *pb.WatchResponse) bool { return r.Created })
		}
	})
}

// The stream is not read while more than `readAhead` responses wait.
func (t *twin) openStream(s *side, readAhead int) *watchStream {
	ctx, cancel := context.WithCancel(t.contextOf(s))
	w := &watchStream{must(pb.NewWatchClient(s.member).Watch(ctx)), cancel, make(chan *pb.WatchResponse, readAhead), map[int64][]string{}, map[int64]bool{}}
	go func() {
		for response, err := w.stream.Recv(); err == nil; response, err = w.stream.Recv() {
			w.responses <- response
		}
	}()
	return w
}

// Takes responses until one is wanted. Returns nil after the timeout.
func (w *watchStream) await(timeout time.Duration, isWanted func(*pb.WatchResponse) bool) *pb.WatchResponse {
	for end := time.After(timeout); ; {
		select {
		case <-end:
			return nil
		case response := <-w.responses:
			id := response.WatchId
			for _, event := range response.Events {
				w.seen[id] = append(w.seen[id], text(event))
			}
			if response.CompactRevision != 0 {
				w.seen[id] = append(w.seen[id], text(normalized(response)))
			}
			if response.Canceled {
				delete(w.open, id)
			} else if response.Created {
				w.open[id] = true
			}
			if isWanted(response) {
				return response
			}
		}
	}
}

func (t *twin) sendToStreams(name string, request *pb.WatchRequest, isAnswer func(*pb.WatchResponse) bool) *pb.WatchResponse {
	answer := &pb.WatchResponse{}
	t.both(name, request, answer, func(s *side, _, response proto.Message) error {
		s.watches.stream.Send(request)
		found := s.watches.await(20*time.Second, isAnswer)
		if found == nil {
			return fmt.Errorf("no answer")
		}
		proto.Merge(response, found)
		return nil
	})
	return answer
}

func (t *twin) cancelWatch(id int64) {
	t.sendToStreams("Watch/cancel", cancelRequest(id), func(r *pb.WatchResponse) bool { return r.Canceled && r.WatchId == id })
}

func createRequest(create *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}

func cancelRequest(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

func (t *twin) watchRequest() {
	// A stream stays on its member, whose revision is in the answer.
	for _, member := range t.sides[1].members {
		t.catchUp(member)
	}
	open := slices.Sorted(maps.Keys(t.sides[0].watches.open))
	if len(open) > 8 {
		t.compareWatches()
		for _, id := range open[t.Intn(3):] {
			t.cancelWatch(id)
		}
		return
	}
	create := &pb.WatchCreateRequest{
		Key: t.key(), RangeEnd: t.rangeEnd(), PrevKv: t.chance(2), Fragment: t.chance(4), ProgressNotify: t.chance(4),
		StartRevision: t.sometimes(2, min(t.someRevision(), t.revision+2)),
	}
	// Revision 1 has no events, so kvraft still serves this watch.
	if create.StartRevision == 1 && t.compacted == 2 {
		create.StartRevision = 2
	}
	// etcd keeps the id of a watch that a compaction has ended. So only one that begins now gets an id of its own.
	if create.StartRevision == 0 {
		create.WatchId = t.sometimes(3, int64(1_000_000+t.Intn(4)))
	}
	for range t.sometimes(3, int64(t.Intn(3))) {
		create.Filters = append(create.Filters, pb.WatchCreateRequest_FilterType(t.Intn(2)))
	}
	created := t.sendToStreams("Watch/create", createRequest(create), func(r *pb.WatchResponse) bool { return r.Created })
	if created.Created && !created.Canceled && create.StartRevision > 0 && create.StartRevision < t.compacted {
		for _, s := range t.sides {
			s.watches.await(20*time.Second, func(r *pb.WatchResponse) bool { return r.Canceled && r.WatchId == created.WatchId })
		}
		// etcd reports no progress on the stream until the client has cancelled this watch too.
		t.cancelWatch(created.WatchId)
		t.outcomes["Watch/compacted"]++
	}
}

// Waits until all streams have reached the present revision, and compares all that their watches have got.
func (t *twin) compareWatches() {
	t.as("root", func() {
		// These puts pass the start of every watch.
		for range 2 {
			t.call("KV/Put", &pb.PutRequest{Key: []byte("c")}, &pb.PutResponse{})
		}
	})
	progress := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	isPresent := func(r *pb.WatchResponse) bool {
		return r.WatchId == -1 && !r.Created && r.Header.Revision == t.revision
	}
	for at, s := range t.sides {
		for tries := 0; len(s.watches.open) > 0; tries++ {
			s.watches.stream.Send(progress)
			if s.watches.await(20*time.Millisecond, isPresent) != nil {
				break
			} else if tries == 1000 {
				t.expectEqual(fmt.Sprint("progress: ", at != 0), fmt.Sprint("progress: ", at != 1))
			}
		}
		s.slow.await(patience, func(r *pb.WatchResponse) bool {
			return r.Canceled || len(r.Events) > 0 && r.Events[len(r.Events)-1].Kv.ModRevision == t.revision
		})
	}
	t.compareEvents(t.sides[0].watches.seen, t.sides[1].watches.seen)
	t.compareEvents(t.sides[0].slow.seen, t.sides[1].slow.seen)
}

func (t *twin) compareEvents(etcd, kvraft map[int64][]string) {
	for _, id := range slices.Concat(slices.Collect(maps.Keys(etcd)), slices.Collect(maps.Keys(kvraft))) {
		for at := range max(len(etcd[id]), len(kvraft[id])) {
			from := func(seen []string) string {
				return fmt.Sprint("watch ", id, ": ", strings.Join(seen[min(at, len(seen)):min(at+1, len(seen))], ""))
			}
			t.expectEqual(from(etcd[id]), from(kvraft[id]))
		}
	}
	for _, events := range etcd {
		t.outcomes["Watch/events"] += len(events)
	}
	clear(etcd)
	clear(kvraft)
}
