package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// A wireCall is a call on a connection of its own. It notes the headers, frames and chunks that client libraries hide.
type wireCall interface {
	// Reads the next response. Returns false at the end of the call.
	receive(response proto.Message) bool
}

// A note takes one fact about the shape of a call.
type note func(format string, arguments ...any)

func connect(address string) net.Conn {
	connection := must(net.Dial("tcp", address))
	must(0, connection.SetDeadline(time.Now().Add(patience)))
	return connection
}

type grpcCall struct {
	note       note
	framer     *http2.Framer
	messages   [][]byte
	hasHeaders bool
	hasEnded   bool
}

// Sends the requests. Only a watch may send more. The responses must fit into the initial flow-control window.
func callGrpc(note note, address, method string, requests ...proto.Message) *grpcCall {
	connection := connect(address)
	c := &grpcCall{note: note, framer: http2.NewFramer(connection, connection)}
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", "/etcdserverpb." + method}, {":authority", address},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		must(0, encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}))
	}
	must(io.WriteString(connection, http2.ClientPreface))
	must(0, c.framer.WriteSettings())
	must(0, c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true}))
	c.send(method != "Watch/Watch", requests...)
	return c
}

// Sends the requests in one frame, so that their responses are due together.
func (c *grpcCall) send(isLast bool, requests ...proto.Message) {
	var data []byte
	for _, request := range requests {
		message := must(proto.Marshal(request))
		data = append(binary.BigEndian.AppendUint32(append(data, 0), uint32(len(message))), message...)
	}
	must(0, c.framer.WriteData(1, isLast, data))
}

func (c *grpcCall) receive(response proto.Message) bool {
	for len(c.messages) == 0 {
		if c.hasEnded {
			return false
		}
		switch frame := must(c.framer.ReadFrame()).(type) {
		case *http2.MetaHeadersFrame:
			kind := "header"
			if c.hasHeaders {
				kind = "trailer"
			}
			for _, field := range frame.Fields {
				c.note("%s %s: %s", kind, field.Name, field.Value)
			}
			c.hasHeaders, c.hasEnded = true, frame.StreamEnded()
		case *http2.DataFrame:
			for data := bytes.Clone(frame.Data()); len(data) > 0; {
				end := 5 + binary.BigEndian.Uint32(data[1:])
				c.messages, data = append(c.messages, data[5:end]), data[end:]
			}
			c.note("messages in a frame: %s", amount(len(c.messages)))
		}
	}
	must(0, proto.Unmarshal(c.messages[0], response))
	c.messages = c.messages[1:]
	return true
}

type gatewayCall struct {
	note     note
	reader   *textproto.Reader
	messages []string
	hasEnded bool
}

// `line` is a method and a path.
func callGateway(note note, address, line string, requests ...proto.Message) *gatewayCall {
	connection, body := connect(address), ""
	for _, request := range requests {
		body += string(must(protojson.Marshal(request)))
	}
	must(fmt.Fprintf(connection, "%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", line, address, len(body), body))
	c := &gatewayCall{note: note, reader: textproto.NewReader(bufio.NewReader(connection))}
	note("%s", must(c.reader.ReadLine()))
	c.hasEnded = c.readFields("header").Get("Transfer-Encoding") != "chunked"
	return c
}

func (c *gatewayCall) readFields(kind string) textproto.MIMEHeader {
	fields := must(c.reader.ReadMIMEHeader())
	for name := range fields {
		c.note("%s %s", kind, strings.ToLower(name))
	}
	return fields
}

// A body without chunks is skipped, because it has no shape.
func (c *gatewayCall) receive(response proto.Message) bool {
	for len(c.messages) == 0 {
		if c.hasEnded {
			return false
		}
		size := must(strconv.ParseInt(must(c.reader.ReadLine()), 16, 32))
		if c.hasEnded = size == 0; c.hasEnded {
			c.readFields("trailer")
			continue
		}
		chunk := make([]byte, size+2)
		must(io.ReadFull(c.reader.R, chunk))
		text, endsLine := strings.CutSuffix(string(chunk[:size]), "\n")
		c.messages = strings.Split(text, "\n")
		c.note("messages in a chunk: %s, which ends a line: %v", amount(len(c.messages)), endsLine)
	}
	if result, isResult := strings.CutPrefix(c.messages[0], `{"result":`); isResult {
		must(0, protojson.Unmarshal([]byte(strings.TrimSuffix(result, "}")), response))
	}
	c.messages = c.messages[1:]
	return true
}

func amount(count int) string {
	return []string{"none", "one", "several"}[min(count, 2)]
}
