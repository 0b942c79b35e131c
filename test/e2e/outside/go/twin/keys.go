package main

import (
	"bytes"
	"io"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// At most 12 keys: etcd sorts more with an algorithm that leaves the order of equal ones open.
var keys = []string{"\x00", "a", "a\x00", "a/1", "a/2", "ab", "b", "b/1", "c", "\xff", "\xff\xff"}

func (t *twin) key() []byte {
	if t.chance(100) {
		return nil
	}
	return []byte(pick(t, keys...))
}

func (t *twin) rangeEnd() []byte {
	return []byte(pick(t, "", "", "", "\x00", "a0", "b", "c", "d", pick(t, keys...)))
}

// The request limit, less room for the key and for etcd's own header.
const valueBytesMax = 1536<<10 - 256

func (t *twin) value() []byte {
	if t.chance(12) {
		value := make([]byte, t.Intn(valueBytesMax>>t.Intn(12)))
		t.Read(value)
		return value
	}
	return []byte(pick(t, "", "1", "2", "3", "\x00\xff", "a longer value"))
}

func (t *twin) leaseId() int64 {
	return pick[int64](t, 1, 2, 3, 4, 1<<40, -5)
}

// Returns a revision near the present or the compacted one, or an odd number.
func (t *twin) someRevision() int64 {
	near := pick(t, t.revision-int64(t.Intn(12))+1, t.revision-int64(t.Intn(40)), t.compacted+int64(t.Intn(3))-1)
	if near == -1 && t.compacted == 0 {
		// In a transaction, only an etcd that was never compacted reads -1 as the present revision.
		near = -2
	}
	return pick(t, near, near, near, near, near, near, near, 0, -2, math.MaxInt64)
}

func (t *twin) sometimes(in int, number int64) int64 {
	if t.chance(in) {
		return number
	}
	return 0
}

func (t *twin) keyRequest() {
	switch dice := t.Intn(200); {
	case dice < 60:
		t.call("KV/Range", t.rangeRequest(), &pb.RangeResponse{})
	case dice < 70:
		t.rangeStream()
	case dice < 125:
		request := t.putRequest()
		if t.chance(150) {
			request.Value = bytes.Repeat([]byte("x"), pick(t, valueBytesMax, 1600<<10, 2100<<10))
		}
		t.call("KV/Put", request, &pb.PutResponse{})
	case dice < 135:
		t.call("KV/DeleteRange", t.deleteRequest(true), &pb.DeleteRangeResponse{})
	case dice < 199:
		if request := t.txnRequest(3); !deletesItsPut(request) {
			t.call("KV/Txn", request, &pb.TxnResponse{})
		}
	default:
		// Whether a watch that is behind survives a compaction is a race.
		t.compareWatches()
		request := &pb.CompactionRequest{Revision: max(2, t.someRevision()), Physical: t.chance(4)}
		if t.call("KV/Compact", request, &pb.CompactionResponse{}) {
			t.compacted = request.Revision
			t.changeMember()
		}
	}
}

func (t *twin) rangeRequest() *pb.RangeRequest {
	request := &pb.RangeRequest{
		Key: t.key(), RangeEnd: t.rangeEnd(),
		Limit:        pick[int64](t, 0, 0, 0, 1, 2, 3, -1, math.MaxInt64),
		Revision:     t.sometimes(4, t.someRevision()),
		Serializable: t.chance(4), KeysOnly: t.chance(5), CountOnly: t.chance(8),
		MinModRevision: t.sometimes(10, t.someRevision()), MaxModRevision: t.sometimes(10, t.someRevision()),
		MinCreateRevision: t.sometimes(10, t.someRevision()), MaxCreateRevision: t.sometimes(10, t.someRevision()),
	}
	if t.chance(2) {
		request.SortOrder = pb.RangeRequest_SortOrder(t.Intn(3) + int(t.sometimes(60, 3)))
		request.SortTarget = pb.RangeRequest_SortTarget(t.Intn(5) + int(t.sometimes(60, 5)))
	}
	return request
}

func (t *twin) rangeStream() {
	request := t.rangeRequest()
	if request.SortOrder == pb.RangeRequest_NONE {
		request.SortTarget = pb.RangeRequest_KEY
	}
	t.both("KV/RangeStream", request, &pb.RangeResponse{}, func(s *side, request, merged proto.Message) error {
		stream := must(pb.NewKVClient(s.member).RangeStream(t.contextOf(s), request.(*pb.RangeRequest)))
		for {
			chunk, err := stream.Recv()
			if err == io.EOF {
				return nil
			} else if err != nil {
				return err
			}
			proto.Merge(merged, chunk.RangeResponse)
		}
	})
}

func (t *twin) putRequest() *pb.PutRequest {
	request := &pb.PutRequest{Key: t.key(), PrevKv: t.chance(3), IgnoreValue: t.chance(12), IgnoreLease: t.chance(12)}
	if !request.IgnoreValue || t.chance(5) {
		request.Value = t.value()
	}
	if !request.IgnoreLease || t.chance(5) {
		request.Lease = t.sometimes(4, t.leaseId())
	}
	return request
}

// Beside a put of the same key, an open end gives two events in etcd, and none in kvraft.
func (t *twin) deleteRequest(mayBeOpen bool) *pb.DeleteRangeRequest {
	request := &pb.DeleteRangeRequest{Key: t.key(), RangeEnd: t.rangeEnd(), PrevKv: t.chance(2)}
	if t.chance(2) || (!mayBeOpen && string(request.RangeEnd) == "\x00") {
		request.RangeEnd = nil
	}
	return request
}

func (t *twin) txnRequest(depth int) *pb.TxnRequest {
	request := &pb.TxnRequest{}
	for range t.Intn(3) + int(t.sometimes(200, 127)) {
		request.Compare = append(request.Compare, t.compare())
	}
	for range t.Intn(4) {
		request.Success = append(request.Success, t.operation(depth))
	}
	for range t.Intn(3) {
		request.Failure = append(request.Failure, t.operation(depth))
	}
	return request
}

// etcd lets a nested transaction delete what an earlier one has put. That gives two events there, and at most one in kvraft.
func deletesItsPut(request *pb.TxnRequest) bool {
	for _, branch := range [][]*pb.RequestOp{request.GetSuccess(), request.GetFailure()} {
		var earlier [][]byte
		for _, operation := range branch {
			nested := operation.GetRequestTxn()
			puts, deletions := writesOf(nested)
			for _, key := range earlier {
				for _, d := range deletions {
					if bytes.Equal(key, d.Key) || (bytes.Compare(d.Key, key) < 0 && bytes.Compare(key, d.RangeEnd) < 0) {
						return true
					}
				}
			}
			if nested != nil && deletesItsPut(nested) {
				return true
			}
			earlier = append(earlier, puts...)
		}
	}
	return false
}

func writesOf(request *pb.TxnRequest) (puts [][]byte, deletions []*pb.DeleteRangeRequest) {
	for _, operation := range slices.Concat(request.GetSuccess(), request.GetFailure()) {
		if put := operation.GetRequestPut(); put != nil {
			puts = append(puts, put.Key)
		} else if deletion := operation.GetRequestDeleteRange(); deletion != nil {
			deletions = append(deletions, deletion)
		} else if nested := operation.GetRequestTxn(); nested != nil {
			nestedPuts, nestedDeletions := writesOf(nested)
			puts, deletions = append(puts, nestedPuts...), append(deletions, nestedDeletions...)
		}
	}
	return puts, deletions
}

func (t *twin) operation(depth int) *pb.RequestOp {
	switch dice := t.Intn(200); {
	case dice < 1:
		return &pb.RequestOp{}
	case dice < 80:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: t.rangeRequest()}}
	case dice < 105:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: t.deleteRequest(false)}}
	case dice < 130 && depth > 1:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: t.txnRequest(depth - 1)}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: t.putRequest()}}
}

func (t *twin) compare() *pb.Compare {
	compare := &pb.Compare{Key: t.key(), Result: pb.Compare_CompareResult(t.Intn(4)), Target: pb.Compare_CompareTarget(t.Intn(5))}
	if t.chance(3) {
		compare.RangeEnd = t.rangeEnd()
	}
	operand := compare.Target
	if t.chance(20) {
		operand = pb.Compare_CompareTarget(t.Intn(6))
	}
	switch operand {
	case pb.Compare_VERSION:
		compare.TargetUnion = &pb.Compare_Version{Version: int64(t.Intn(5) - 1)}
	case pb.Compare_CREATE:
		compare.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: t.someRevision()}
	case pb.Compare_MOD:
		compare.TargetUnion = &pb.Compare_ModRevision{ModRevision: t.someRevision()}
	case pb.Compare_VALUE:
		compare.TargetUnion = &pb.Compare_Value{Value: t.value()}
	case pb.Compare_LEASE:
		compare.TargetUnion = &pb.Compare_Lease{Lease: t.sometimes(2, t.leaseId())}
	}
	if compare.Target == pb.Compare_LEASE {
		// kvraft orders lease ids without their sign.
		compare.Result = pick(t, pb.Compare_EQUAL, pb.Compare_NOT_EQUAL)
	}
	return compare
}

func (t *twin) leaseRequest() {
	switch dice := t.Intn(20); {
	case dice < 8:
		request := &pb.LeaseGrantRequest{ID: t.leaseId(), TTL: pick[int64](t, 200_000, 300_000, 300_000_000, 9_000_000_001)}
		t.call("Lease/LeaseGrant", request, &pb.LeaseGrantResponse{})
	case dice < 9:
		// A short lease is revoked before it can expire.
		t.as("root", func() {
			t.call("Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: 99, TTL: pick[int64](t, -1, 0, 1, 3)}, &pb.LeaseGrantResponse{})
			t.call("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: 99}, &pb.LeaseRevokeResponse{})
		})
	case dice < 12:
		t.asWriter(func() {
			t.call("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: pick(t, 0, t.leaseId(), t.leaseId())}, &pb.LeaseRevokeResponse{})
		})
	case dice < 16:
		request := &pb.LeaseTimeToLiveRequest{ID: pick(t, 0, t.leaseId(), t.leaseId()), Keys: t.chance(2)}
		t.call("Lease/LeaseTimeToLive", request, &pb.LeaseTimeToLiveResponse{})
	case dice < 17:
		t.asWriter(func() { t.call("Lease/LeaseLeases", &pb.LeaseLeasesRequest{}, &pb.LeaseLeasesResponse{}) })
	default:
		t.as("root", t.keepAlive)
	}
}

func (t *twin) keepAlive() {
	request := &pb.LeaseKeepAliveRequest{ID: t.leaseId()}
	t.both("Lease/LeaseKeepAlive", request, &pb.LeaseKeepAliveResponse{}, func(s *side, _, response proto.Message) error {
		stream := must(pb.NewLeaseClient(s.member).LeaseKeepAlive(t.contextOf(s)))
		stream.Send(request)
		stream.CloseSend()
		if err := stream.RecvMsg(response); err != nil {
			return err
		}
		if _, err := stream.Recv(); err != io.EOF {
			return err
		}
		return nil
	})
}
