// The twin sends the same random requests to a real etcd and to kvraft, and fails if an answer differs.
// It leaves out what docs/etcd.md lists as a difference. Both databases must be empty.
package main

import (
	"context"
	"flag"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand"
	"os"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The run fails if one request takes longer.
const patience = time.Minute

// A side is one of the two databases.
type side struct {
	members []*grpc.ClientConn
	member  *grpc.ClientConn
	tokens  map[string]string
	watches *watchStream
	// Watches all keys on the same connection, and is read only after the other stream has got everything.
	slow *watchStream
}

type twin struct {
	*rand.Rand
	sides       [2]*side
	revision    int64
	compacted   int64
	usersOn     bool
	user        string
	count       int
	outcomes    map[string]int
	failures    map[login]int
	recent      []string
	planted     string
	differences int
	watchdog    *time.Timer
}

func main() {
	etcd := flag.String("etcd", "", "HOST:PORT of etcd, or with -shapes of each member")
	kvraft := flag.String("kvraft", "", "HOST:PORT of each member of kvraft, with commas")
	requests := flag.Int("requests", 10000, "")
	seed := flag.Int64("seed", 1, "")
	users := flag.Bool("users", true, "also send requests about users")
	planted := flag.String("plant", "", "a fault to plant into kvraft's requests: limit")
	shapes := flag.Bool("shapes", false, "compare the shape of responses on the wire instead")
	flag.Parse()
	if *shapes {
		compareShapes(*etcd, *kvraft)
		return
	}
	fmt.Println("seed", *seed)
	t := &twin{Rand: rand.New(rand.NewSource(*seed)), revision: 1, user: "root", outcomes: map[string]int{}, failures: map[login]int{}, planted: *planted}
	t.sides = [2]*side{dial(*etcd), dial(*kvraft)}
	t.watchdog = time.AfterFunc(patience, func() {
		fmt.Printf("%s\nNo answer at request %d\n", strings.Join(t.recent, "\n"), t.count)
		os.Exit(1)
	})
	t.openStreams()
	for t.count < *requests {
		switch dice := t.Intn(100); {
		case dice < 1:
			t.compareWatches()
			t.changeMember()
		case dice < 5:
			t.watchRequest()
		case dice < 15:
			t.leaseRequest()
		case dice < 21 && *users:
			t.userRequest()
		default:
			t.keyRequest()
		}
	}
	t.compareWatches()
	if t.differences > 0 {
		os.Exit(1)
	}
	var lines []string
	for outcome, count := range t.outcomes {
		lines = append(lines, fmt.Sprintf("%s: %d", outcome, count))
	}
	slices.Sort(lines)
	fmt.Printf("%s\n%d requests without a difference\n", strings.Join(lines, "\n"), t.count)
}

func dial(addresses string) *side {
	s := &side{tokens: map[string]string{}}
	for address := range strings.SplitSeq(addresses, ",") {
		options := []grpc.DialOption{
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		}
		// By default the window grows, and soon hides a slow reader from the server.
		if len(s.members) > 0 {
			options = append(options, grpc.WithStaticStreamWindowSize(64<<10))
		}
		s.members = append(s.members, must(grpc.NewClient(address, options...)))
	}
	s.member = s.members[0]
	return s
}

func (t *twin) changeMember() {
	s := t.sides[1]
	s.member = s.members[t.Intn(len(s.members))]
	t.catchUp(s.member)
}

// Brings a member of kvraft up to date, so that a serializable read has a single right answer.
// As in etcd, a member that is behind judges a login by the users that it knows.
func (t *twin) catchUp(member *grpc.ClientConn) {
	t.as("root", func() {
		for tries := 0; ; tries++ {
			_, err := pb.NewKVClient(member).Range(t.contextOf(t.sides[1]), &pb.RangeRequest{Key: []byte("a")})
			if err == nil || tries == 500 || !isForbidden(err.Error()) {
				must(0, err)
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
}

func (t *twin) as(user string, run func()) {
	before := t.user
	t.user = user
	run()
	t.user = before
}

func (t *twin) contextOf(s *side) context.Context {
	if token := s.tokens[t.user]; t.usersOn && token != "" {
		return metadata.AppendToOutgoingContext(context.Background(), "token", token)
	}
	return context.Background()
}

// Sends a request to both sides, and compares the answers. Returns whether it has succeeded; then `response` is etcd's.
func (t *twin) call(method string, request, response proto.Message) bool {
	return t.both(method, request, response, func(s *side, request, response proto.Message) error {
		return s.member.Invoke(t.contextOf(s), "/etcdserverpb."+method, request, response)
	})
}

func (t *twin) both(method string, request, response proto.Message, send func(*side, proto.Message, proto.Message) error) bool {
	// kvraft asks for no permission for an empty range, and for a login in a transaction without keys.
	_, isTxn := request.(*pb.TxnRequest)
	if t.usersOn && t.user != "root" && (hasEmptyRange(request.ProtoReflect()) || isTxn && !strings.Contains(text(request), "key:")) {
		return false
	}
	t.count++
	t.watchdog.Reset(patience)
	t.recent = append(t.recent[max(0, len(t.recent)-7):], fmt.Sprintf("%s as %q (users on: %v): %.600s", method, t.user, t.usersOn, text(request)))
	responses := [2]proto.Message{response, response.ProtoReflect().New().Interface()}
	var answers [2]string
	for at, s := range t.sides {
		sent := request
		if read, ok := request.(*pb.RangeRequest); ok && at == 1 && t.planted == "limit" && read.Limit > 1 {
			changed := proto.CloneOf(read)
			changed.Limit--
			sent = changed
		}
		if err := send(s, sent, responses[at]); err != nil {
			answers[at] = "error " + status.Code(err).String() + ": " + status.Convert(err).Message()
		} else {
			answers[at] = text(normalized(responses[at]))
		}
	}
	if namesOtherFault(request, answers[0], answers[1]) {
		t.outcomes["two faults, and kvraft names the other"]++
		return false
	}
	t.expectEqual(answers[0], answers[1])
	if strings.HasPrefix(answers[0], "error ") {
		t.outcomes[fmt.Sprintf("%.90s", answers[0])]++
		return false
	}
	t.outcomes[method]++
	if headed, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		t.revision = max(t.revision, headed.GetHeader().GetRevision())
	}
	return true
}

func hasEmptyRange(message protoreflect.Message) (found bool) {
	if ranged, ok := message.Interface().(interface {
		GetKey() []byte
		GetRangeEnd() []byte
	}); ok {
		end := string(ranged.GetRangeEnd())
		return end != "" && end != "\x00" && end <= string(ranged.GetKey())
	}
	eachPart(message, func(part protoreflect.Message) { found = found || hasEmptyRange(part) })
	return found
}

func namesOtherFault(request proto.Message, etcd, kvraft string) bool {
	// etcd lets users read their own account, and a caller without a login has the empty name.
	get, isUserGet := request.(*pb.AuthUserGetRequest)
	return isForbidden(etcd) && strings.HasSuffix(kvraft, "too large lease TTL") ||
		isUserGet && get.Name == "" && strings.HasSuffix(etcd, "user name not found") && strings.HasSuffix(kvraft, "user name is empty") ||
		(strings.HasPrefix(etcd, "error InvalidArgument") || strings.HasPrefix(etcd, "error Unimplemented")) && etcd != kvraft && strings.HasSuffix(kvraft, "invalid auth token") ||
		strings.HasSuffix(etcd, "lease not found") && strings.HasSuffix(kvraft, "key not found")
}

func isForbidden(answer string) bool {
	return slices.ContainsFunc([]string{"user name is empty", "permission denied", "invalid auth token"}, func(end string) bool {
		return strings.HasSuffix(answer, end)
	})
}

func (t *twin) expectEqual(etcd, kvraft string) {
	if etcd == kvraft {
		return
	}
	fmt.Printf("%s\nA difference at request %d, revision %d, compacted %d:\n  etcd:   %.3000s\n  kvraft: %.3000s\n",
		strings.Join(t.recent, "\n"), t.count, t.revision, t.compacted, etcd, kvraft)
	// Two refusals leave the databases equal, so the run can find more.
	if t.differences++; !strings.HasPrefix(etcd, "error ") || !strings.HasPrefix(kvraft, "error ") {
		os.Exit(1)
	}
}

// Returns a copy without what belongs to one cluster: ids, terms, tokens, and the passing of time.
func normalized(message proto.Message) proto.Message {
	message = proto.Clone(message)
	switch typed := message.(type) {
	case *pb.LeaseTimeToLiveResponse:
		if typed.TTL > typed.GrantedTTL-100_000 && typed.TTL <= typed.GrantedTTL {
			typed.TTL = typed.GrantedTTL
		}
		slices.SortFunc(typed.Keys, slices.Compare)
	case *pb.LeaseLeasesResponse:
		slices.SortFunc(typed.Leases, func(a, b *pb.LeaseStatus) int { return int(a.ID - b.ID) })
	case *pb.AuthenticateResponse:
		typed.Token = ""
	case *pb.AuthStatusResponse:
		typed.AuthRevision = 0
	}
	clearIds(message.ProtoReflect())
	return message
}

func clearIds(message protoreflect.Message) {
	if header, ok := message.Interface().(*pb.ResponseHeader); ok {
		header.ClusterId, header.MemberId, header.RaftTerm = 0, 0, 0
	}
	eachPart(message, clearIds)
}

func eachPart(message protoreflect.Message, visit func(protoreflect.Message)) {
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if field.Message() != nil && field.IsList() {
			for at := range value.List().Len() {
				visit(value.List().Get(at).Message())
			}
		} else if field.Message() != nil {
			visit(value.Message())
		}
		return true
	})
}

func text(message proto.Message) string {
	message = proto.Clone(message)
	shortenValues(message.ProtoReflect())
	return prototext.MarshalOptions{}.Format(message)
}

func shortenValues(message protoreflect.Message) {
	if field := message.Descriptor().Fields().ByName("value"); field != nil {
		if value := message.Get(field).Bytes(); len(value) > 40 {
			message.Set(field, protoreflect.ValueOfBytes(fmt.Appendf(nil, "%d bytes with CRC %x", len(value), crc32.ChecksumIEEE(value))))
		}
	}
	eachPart(message, shortenValues)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func pick[T any](t *twin, choices ...T) T {
	return choices[t.Intn(len(choices))]
}

func (t *twin) chance(in int) bool {
	return t.Intn(in) == 0
}
