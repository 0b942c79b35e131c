package main

import (
	"bufio"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
)

// src/rpc/{frame,hello,request,reply}.ts and src/kv/command-head.ts describe the bytes.
const (
	frameHeaderBytes                                   = 16
	requestFrame, replyFrame, helloFrame, helloReplied = 1, 2, 4, 5
	getMethod, putMethod                               = 1, 2
	// The client waits for 60 s, and has no options.
	requestHead = "\x05\xe0\xd4\x03\x00\x00"
)

var (
	little = binary.LittleEndian
	hello  = "KVRF\x01\x01\x02\x03" + string(make([]byte, 16))
	// Version 3, a put, and room for the time and the user, which the leader fills in.
	putHead = "\x03\x01" + string(make([]byte, 24))
)

// A client with its own session and one request at a time. It does not follow a change of the leader.
type kvraftClient struct {
	socket           net.Conn
	reader           *bufio.Reader
	buffer           [4096]byte
	session          []byte
	bornMs, sequence uint64
}

func connectKvraft(address string) (connection, error) {
	socket, err := net.Dial("tcp", address)
	if err != nil {
		return connection{}, err
	}
	client := &kvraftClient{socket: socket, reader: bufio.NewReader(socket), session: []byte(rand.Text()[:21])}
	reply, err := client.exchange(client.begin(helloFrame, 0, 0, hello), helloReplied)
	if err != nil || reply[4] != 0 {
		return connection{}, errors.Join(err, fmt.Errorf("the answer to the hello is %q", reply))
	}
	client.bornMs = little.Uint64(reply[22:])
	prepare := func() error { return client.put("ready", nil) }
	return connection{prepare, client.put, client.get}, nil
}

func (c *kvraftClient) put(key string, value []byte) error {
	c.sequence++
	frame := appendBytes(append(c.begin(requestFrame, putMethod, 1, requestHead), putHead...), c.session)
	for _, number := range [...]uint64{c.sequence, c.sequence - 1, c.bornMs} {
		frame = binary.AppendUvarint(frame, number)
	}
	_, err := c.call(appendBytes(appendBytes(frame, []byte(key)), value))
	return err
}

func (c *kvraftClient) get(key string) (int, error) {
	payload, err := c.call(appendBytes(append(c.begin(requestFrame, getMethod, 1, requestHead), 0), []byte(key)))
	_, value := readVarint(payload)
	return len(value), err
}

// Returns the payload of an answer with the status OK.
func (c *kvraftClient) call(frame []byte) ([]byte, error) {
	reply, err := c.exchange(frame, replyFrame)
	if err != nil || reply[0] != 0 {
		return nil, errors.Join(err, fmt.Errorf("the reply is %q", reply))
	}
	_, afterTerm := readVarint(reply[1:])
	_, afterRevision := readVarint(afterTerm)
	fieldBytes, fields := readVarint(afterRevision)
	return fields[fieldBytes:], nil
}

func (c *kvraftClient) begin(kind, method, requestID byte, start string) []byte {
	return append(append(c.buffer[:8], kind, method, 0, 0, requestID, 0, 0, 0), start...)
}

// Sends a frame, and returns the body of the next frame of the wanted kind.
func (c *kvraftClient) exchange(frame []byte, wanted byte) ([]byte, error) {
	little.PutUint32(frame, uint32(len(frame)-frameHeaderBytes))
	little.PutUint32(frame[4:], checksum(frame))
	if _, err := c.socket.Write(frame); err != nil {
		return nil, err
	}
	for {
		length, err := c.reader.Peek(4)
		if err != nil {
			return nil, err
		}
		frame = c.buffer[:frameHeaderBytes+little.Uint32(length)]
		if _, err = io.ReadFull(c.reader, frame); err != nil {
			return nil, err
		}
		if checksum(frame) != little.Uint32(frame[4:]) {
			return nil, errors.New("a frame fails its checksum")
		}
		if frame[8] == wanted {
			return frame[frameHeaderBytes:], nil
		}
	}
}

func checksum(frame []byte) uint32 {
	return crc32.Update(little.Uint32(frame)^0x4652564b, crc32.IEEETable, frame[8:])
}

func appendBytes(to, bytes []byte) []byte {
	return append(binary.AppendUvarint(to, uint64(len(bytes))), bytes...)
}

func readVarint(bytes []byte) (number uint64, rest []byte) {
	number, length := binary.Uvarint(bytes)
	return number, bytes[length:]
}
