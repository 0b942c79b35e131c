package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Each row matches facts that only one side shows. A row that matches nothing fails the run, too.
var knownDifferences = []struct{ facts, reason string }{
	{"only etcd: .*: header access-control-allow-(headers|methods|origin)",
		"kvraft sends no CORS headers, which would let any web page use a port on loopback"},
	{"only kvraft: .*: header (cache-control|content-security-policy|cross-origin-resource-policy|x-content-type-options)",
		"kvraft forbids browsers to cache or to execute a response"},
	{"only kvraft: .*, OPTIONS /(livez|readyz): header content-type",
		"kvraft runs these probes for OPTIONS too, and the body has their result"},
	{"only etcd: .*, gateway replay: messages in a chunk: one, which ends a line: false",
		"etcd sends the line break after a long message in a chunk of its own"},
	{"only (etcd: .* replay: the header has the newest revision: true|kvraft: .* replay: the header has the newest revision: false)",
		"kvraft reports how far the watch has come, so a client that resumes from the header misses nothing"},
}

// Compares how both sides cut their responses into messages, frames and chunks, and which headers and trailers they send.
func compareShapes(etcd, kvraft string) {
	facts := map[string]map[string]bool{"etcd": shapesOf(etcd), "kvraft": shapesOf(kvraft)}
	var differences []string
	for side, other := range map[string]string{"etcd": "kvraft", "kvraft": "etcd"} {
		for fact := range facts[side] {
			if !facts[other][fact] {
				differences = append(differences, "only "+side+": "+fact)
			}
		}
	}
	for _, fact := range slices.Sorted(maps.Keys(facts["etcd"])) {
		if facts["kvraft"][fact] {
			fmt.Println("both:", fact)
		}
	}
	for _, known := range knownDifferences {
		count := len(differences)
		differences = slices.DeleteFunc(differences, regexp.MustCompile("^"+known.facts+"$").MatchString)
		if len(differences) == count {
			differences = append(differences, "no longer a difference: "+known.facts+", because "+known.reason)
		}
	}
	if len(differences) > 0 {
		slices.Sort(differences)
		fmt.Println(strings.Join(differences, "\n"))
		os.Exit(1)
	}
}

// An observer collects the facts of one member.
type observer struct {
	role, address string
	member        *grpc.ClientConn
	// The writers use all members.
	members []*grpc.ClientConn
	facts   map[string]bool
}

func shapesOf(addresses string) map[string]bool {
	members, facts, observers := dial(addresses).members, map[string]bool{}, map[string]observer{}
	for at, address := range strings.Split(addresses, ",") {
		o := observer{"follower", address, members[at], members, facts}
		o.catchUp()
		if status := must(pb.NewMaintenanceClient(o.member).Status(context.Background(), &pb.StatusRequest{})); status.Leader == status.Header.MemberId {
			o.role = "leader"
		}
		observers[o.role] = o
	}
	for _, role := range []string{"leader", "follower"} {
		o := observers[role]
		o.observeCalls()
		o.observeLiveWatches()
		o.observeReplay()
		o.observeCompactedWatch()
	}
	return facts
}

func (o observer) noteOf(call string) note {
	return func(format string, arguments ...any) {
		o.facts[fmt.Sprintf("%s, %s: %s", o.role, call, fmt.Sprintf(format, arguments...))] = true
	}
}

// Returns the newest revision, which the member then has.
func (o observer) catchUp() int64 {
	return must(pb.NewKVClient(o.member).Range(context.Background(), &pb.RangeRequest{Key: []byte("a")})).Header.Revision
}

// Makes the same call by gRPC and through the gateway.
func (o observer) both(name, method, route string, requests ...proto.Message) map[string]wireCall {
	byGrpc, byGateway := "gRPC "+name, "gateway "+name
	return map[string]wireCall{
		byGrpc:    callGrpc(o.noteOf(byGrpc), o.address, method, requests...),
		byGateway: callGateway(o.noteOf(byGateway), o.address, "POST /v3/"+route, requests...),
	}
}

func (o observer) observeCalls() {
	lease := must(pb.NewLeaseClient(o.member).LeaseGrant(context.Background(), &pb.LeaseGrantRequest{TTL: 3600}))
	renewal := &pb.LeaseKeepAliveRequest{ID: lease.ID}
	finish := func(calls map[string]wireCall, response proto.Message) {
		for _, call := range calls {
			for call.receive(response) {
			}
		}
	}
	finish(o.both("put", "KV/Put", "kv/put", &pb.PutRequest{Key: []byte("a")}), &emptypb.Empty{})
	finish(o.both("refusal", "KV/Put", "kv/put", &pb.PutRequest{}), &emptypb.Empty{})
	finish(o.both("renewals", "Lease/LeaseKeepAlive", "lease/keepalive", renewal, renewal, renewal), &pb.LeaseKeepAliveResponse{})
	for _, path := range []string{"/", "/health", "/livez", "/readyz", "/version"} {
		callGateway(o.noteOf("OPTIONS "+path), o.address, "OPTIONS "+path)
	}
}

const writers = 15

// Each writer makes so many revisions of so many events. Returns the number of all events.
func (o observer) writeConcurrently(prefix string, revisions, events int) int {
	var group sync.WaitGroup
	for writer := range writers {
		request := &pb.TxnRequest{}
		for at := range events {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "%s/%d/%d", prefix, writer, at)}
			request.Success = append(request.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		group.Go(func() {
			for range revisions {
				must(pb.NewKVClient(o.members[writer%len(o.members)]).Txn(context.Background(), request))
			}
		})
	}
	group.Wait()
	return writers * revisions * events
}

func watchOf(prefix string, from int64) *pb.WatchRequest {
	return createRequest(&pb.WatchCreateRequest{Key: []byte(prefix + "/"), RangeEnd: []byte(prefix + "0"), StartRevision: from})
}

// Reads responses until they have brought so many events. A replay gives the `newest` revision, and a live watch 0.
func (o observer) observeEvents(calls map[string]wireCall, events int, newest int64) {
	for name, call := range calls {
		note := o.noteOf(name)
		for missing := events; missing > 0; {
			response, revisions := &pb.WatchResponse{}, map[int64]bool{}
			if !call.receive(response) {
				panic(name + " has ended")
			}
			if len(response.Events) == 0 {
				continue
			}
			for _, event := range response.Events {
				revisions[event.Kv.ModRevision] = true
			}
			missing -= len(response.Events)
			note("revisions in a response: %s", amount(len(revisions)))
			note("events of a revision: %s", amount(len(response.Events)/len(revisions)))
			note("revisions by which the header is ahead: %s", amount(int(response.Header.Revision-response.Events[len(response.Events)-1].Kv.ModRevision)))
			if newest > 0 {
				note("the header has the newest revision: %v", response.Header.Revision == newest)
			}
		}
	}
}

// Two watches share each stream. Meanwhile other keys change too, which no header of theirs may report.
func (o observer) observeLiveWatches() {
	prefix := "live-" + o.role
	o.catchUp()
	calls := o.both("watch", "Watch/Watch", "watch", watchOf(prefix, 0), watchOf(prefix, 0))
	for _, call := range calls {
		call.receive(&pb.WatchResponse{})
		call.receive(&pb.WatchResponse{})
	}
	var group sync.WaitGroup
	group.Go(func() { o.writeConcurrently("unwatched", 3, 2) })
	// etcd takes a stream for slow once 128 responses wait, so these stay below that.
	events := o.writeConcurrently(prefix, 3, 2)
	group.Wait()
	o.observeEvents(calls, 2*events, 0)
}

func (o observer) observeReplay() {
	prefix, from := "past-"+o.role, o.catchUp()+1
	// kvraft may end a page after 31 events if the machine is busy, so these stay below that.
	events := o.writeConcurrently(prefix, 1, 2)
	// kvraft reads the history in steps of about 2000 events.
	o.writeConcurrently("unwatched", 2, 100)
	newest := o.catchUp()
	o.observeEvents(o.both("replay", "Watch/Watch", "watch", watchOf(prefix, from)), events, newest)
}

// The answer to a later request shows, without a timeout, how many of the two cancellations are answered.
func (o observer) observeCompactedWatch() {
	must(pb.NewKVClient(o.member).Compact(context.Background(), &pb.CompactionRequest{Revision: o.catchUp()}))
	o.catchUp()
	note, response := o.noteOf("gRPC compacted watch"), &pb.WatchResponse{}
	call := callGrpc(note, o.address, "Watch/Watch", watchOf("any", 2))
	for call.receive(response) && response.CompactRevision == 0 {
	}
	call.send(false, cancelRequest(response.WatchId), cancelRequest(response.WatchId), watchOf("any", 0))
	answers := 0
	for ; call.receive(response) && response.Canceled; answers++ {
	}
	note("answers to two cancellations: %s", amount(answers))
}
