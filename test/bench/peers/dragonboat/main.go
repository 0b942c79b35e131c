// A key-value server around the Raft library dragonboat, with a map as its state.
//
//	dragonboat-host NUMBER DIR CLIENT_ADDRESS RAFT_ADDRESS...
//
// It does the least work that a server can do: no snapshots, no sessions, no checksums for clients.
// The log is synced, and gets are linearizable. The protocol, with numbers in little endian:
//
//	request = length:u32 ("p" key value | "g" key | "l")      a key has 16 bytes; "l" asks whether the node leads
//	reply   = length:u32 (0 value | 1 error)
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/statemachine"
)

const (
	shard           = 1
	keyBytes        = 16
	requestBytesMax = 1 << 20
)

type state map[string]string

func (s state) Update(entry statemachine.Entry) (statemachine.Result, error) {
	s[string(entry.Cmd[:keyBytes])] = string(entry.Cmd[keyBytes:])
	return statemachine.Result{}, nil
}

func (s state) Lookup(key any) (any, error) { return s[string(key.([]byte))], nil }

func (state) SaveSnapshot(io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return errors.ErrUnsupported
}

func (state) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return errors.ErrUnsupported
}

func (state) Close() error { return nil }

func main() {
	me, err := strconv.ParseUint(os.Args[1], 10, 64)
	check(err)
	members := map[uint64]string{}
	for at, address := range os.Args[4:] {
		members[uint64(at+1)] = address
	}
	host, err := dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: os.Args[2], RaftAddress: members[me], RTTMillisecond: 100,
	})
	check(err)
	newState := func(uint64, uint64) statemachine.IStateMachine { return state{} }
	check(host.StartReplica(members, false, newState, config.Config{
		ShardID: shard, ReplicaID: me, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true,
	}))
	listener, err := net.Listen("tcp", os.Args[3])
	check(err)
	for {
		connection, err := listener.Accept()
		check(err)
		go serve(host, me, connection)
	}
}

func serve(host *dragonboat.NodeHost, me uint64, connection net.Conn) {
	defer connection.Close()
	reader := bufio.NewReader(connection)
	session := host.GetNoOPSession(shard)
	// One deadline for the whole connection saves a timer for each request.
	deadline, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	head := make([]byte, 4)
	var reply []byte
	for {
		_, err := io.ReadFull(reader, head)
		length := binary.LittleEndian.Uint32(head)
		if err != nil || length == 0 || length > requestBytesMax {
			return
		}
		request := make([]byte, length)
		if _, err = io.ReadFull(reader, request); err != nil {
			return
		}
		var value any = ""
		switch request[0] {
		case 'p':
			_, err = host.SyncPropose(deadline, session, request[1:])
		case 'g':
			value, err = host.SyncRead(deadline, shard, request[1:])
		default:
			if leader, _, _, _ := host.GetLeaderID(shard); leader != me {
				err = errors.New("this node does not lead")
			}
		}
		status := byte(0)
		if err != nil {
			status, value = 1, err.Error()
		}
		text := value.(string)
		reply = binary.LittleEndian.AppendUint32(reply[:0], uint32(1+len(text)))
		reply = append(append(reply, status), text...)
		if _, err = connection.Write(reply); err != nil {
			return
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
