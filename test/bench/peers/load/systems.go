package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"
	etcd "go.etcd.io/etcd/client/v3"
)

type connection struct {
	// Creates what the load needs. Fails unless the node leads.
	prepare func() error
	put     func(key string, value []byte) error
	// Returns the length of the value.
	get func(key string) (int, error)
}

type system struct {
	connect           func(address string) (connection, error)
	sharesConnections bool
}

var systems = map[string]system{
	"etcd":        {connectEtcd, true},
	"nats":        {connectNats, true},
	"dragonboat":  {connectDragonboat, false},
	"redis":       {func(address string) (connection, error) { return connectRedis(address, true) }, false},
	"redis-alone": {func(address string) (connection, error) { return connectRedis(address, false) }, false},
}

var (
	background   = context.Background()
	errNotLeader = errors.New("the node does not lead")
)

func connectEtcd(address string) (connection, error) {
	client, err := etcd.New(etcd.Config{Endpoints: []string{address}})
	if err != nil {
		return connection{}, err
	}
	// The client connects at its first request.
	deadline, cancel := context.WithTimeout(background, 10*time.Second)
	defer cancel()
	_, err = client.Get(deadline, "none", etcd.WithSerializable())
	return connection{
		prepare: func() error {
			status, err := client.Status(background, address)
			if err == nil && status.Leader != status.Header.MemberId {
				return errNotLeader
			}
			return err
		},
		put: func(key string, value []byte) error {
			_, err := client.Put(background, key, string(value))
			return err
		},
		get: func(key string) (int, error) {
			reply, err := client.Get(background, key)
			if err != nil || len(reply.Kvs) == 0 {
				return 0, err
			}
			return len(reply.Kvs[0].Value), nil
		},
	}, err
}

func connectNats(address string) (connection, error) {
	client, err := nats.Connect(address)
	if err != nil {
		return connection{}, err
	}
	streams, err := jetstream.New(client)
	if err != nil {
		return connection{}, err
	}
	bucket, err := streams.KeyValue(background, "bench")
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		bucket, err = streams.CreateKeyValue(background, jetstream.KeyValueConfig{Bucket: "bench", Replicas: 3})
	}
	return connection{
		prepare: func() error {
			stream, err := streams.Stream(background, "KV_bench")
			if err == nil && stream.CachedInfo().Cluster.Leader != client.ConnectedServerName() {
				return errNotLeader
			}
			return err
		},
		put: func(key string, value []byte) error {
			_, err := bucket.Put(background, key, value)
			return err
		},
		get: func(key string) (int, error) {
			entry, err := bucket.Get(background, key)
			if err != nil {
				return 0, err
			}
			return len(entry.Value()), nil
		},
	}, err
}

func connectRedis(address string, hasReplicas bool) (connection, error) {
	client := redis.NewClient(&redis.Options{Addr: address, PoolSize: 1, Protocol: 2, ReadTimeout: -1})
	return connection{
		prepare: func() error {
			if hasReplicas && strings.Count(client.Info(background, "replication").Val(), "state=online") < 2 {
				return errNotLeader
			}
			return nil
		},
		put: func(key string, value []byte) error {
			if !hasReplicas {
				return client.Set(background, key, value, 0).Err()
			}
			both := client.Pipeline()
			both.Set(background, key, value, 0)
			both.Do(background, "wait", 1, 0)
			_, err := both.Exec(background)
			return err
		},
		get: func(key string) (int, error) {
			value, err := client.Get(background, key).Result()
			return len(value), err
		},
	}, client.Ping(background).Err()
}

// ../dragonboat/main.go describes the protocol.
func connectDragonboat(address string) (connection, error) {
	socket, err := net.Dial("tcp", address)
	reader, buffer := bufio.NewReader(socket), make([]byte, 4096)
	call := func(kind byte, key string, value []byte) (int, error) {
		request := binary.LittleEndian.AppendUint32(buffer[:0], uint32(1+len(key)+len(value)))
		if _, err := socket.Write(append(append(append(request, kind), key...), value...)); err != nil {
			return 0, err
		}
		if _, err := io.ReadFull(reader, buffer[:4]); err != nil {
			return 0, err
		}
		reply := buffer[:binary.LittleEndian.Uint32(buffer)]
		_, err := io.ReadFull(reader, reply)
		if err == nil && reply[0] != 0 {
			err = errors.New(string(reply[1:]))
		}
		return len(reply) - 1, err
	}
	return connection{
		prepare: func() error { return errorOf(call('l', "", nil)) },
		put:     func(key string, value []byte) error { return errorOf(call('p', key, value)) },
		get:     func(key string) (int, error) { return call('g', key, nil) },
	}, err
}

func errorOf(_ int, err error) error { return err }
