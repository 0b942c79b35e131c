import { expect, test } from "bun:test";
import { constants, createServer } from "node:http2";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { NodeGrpc } from "../../../src/env/net/node-grpc.ts";

const head = { ":status": 200, "content-type": "application/grpc" };
const framed = (...texts) =>
  Buffer.concat(texts.flatMap((text) => [Buffer.from([0, 0, 0, 0, text.length]), Buffer.from(text)]));

/** Makes one call of a server that answers like this. */
async function callOf(answer) {
  const server = createServer().on("stream", (stream) => answer(stream.on("error", () => {})));
  await new Promise((listening) => server.listen(0, "127.0.0.1", listening));
  const address = { host: "127.0.0.1", port: server.address().port };
  if (answer === undefined) await new Promise((closed) => server.close(closed));
  const channel = new NodeGrpc(new BunClock()).connect(address, undefined, () => {});
  const messages = [];
  const message = (bytes) => messages.push(Buffer.from(bytes).toString());
  const end = await new Promise((ended) => channel.call("/a.B/C", {}, new Uint8Array(), { message, ended }));
  channel.close();
  server.close();
  return { messages, ...end };
}

test("messages are found in pieces of any size, and the status is decoded", async () => {
  const answer = async (stream) => {
    stream.respond(head, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": 5, "grpc-message": "n%C3%B6" }));
    for (const byte of framed("one", "", "two"))
      await new Promise((sent) => stream.write(Buffer.of(byte), sent));
    stream.end(framed("three", "four"));
  };
  expect(await callOf(answer)).toEqual({
    messages: ["one", "", "two", "three", "four"],
    kind: "status",
    code: 5,
    text: "nö",
  });
});

test.each([
  ["nothing listens", undefined, "unsent"],
  ["the server refuses the stream", (stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM), "unsent"],
  ["the server resets the stream", (stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR), "broken"],
  ["the connection ends", (stream) => stream.session.destroy(), "broken"],
  ["a web server answers", (stream) => stream.respond({ ":status": 502 }), "broken"],
  ["the status is missing", (stream) => void stream.respond(head) || stream.end(framed("a")), "broken"],
  [
    "a length is no length",
    (stream) => void stream.respond(head) || stream.write(Buffer.alloc(5, 255)),
    "broken",
  ],
])("a call is known to be unsent only if it is: %s", async (_, answer, kind) => {
  expect((await callOf(answer)).kind).toBe(kind);
});

test("a connection is given up before its stream ids run out, and its calls still get their answers", async () => {
  const server = createServer().on("stream", (stream) =>
    stream.respond({ ...head, "grpc-status": 0 }, { endStream: true }),
  );
  await new Promise((listening) => server.listen(0, "127.0.0.1", listening));
  let isLost = false;
  const address = { host: "127.0.0.1", port: server.address().port };
  const channel = new NodeGrpc(new BunClock(), 3).connect(address, undefined, () => (isLost = true));
  const seen = [];
  for (let count = 0; count < 4; count++) {
    const end = await new Promise((ended) =>
      channel.call("/a.B/C", {}, new Uint8Array(), { message() {}, ended }),
    );
    seen.push(`${end.kind} ${isLost}`);
  }
  channel.close();
  server.close();
  expect(seen).toEqual(["status false", "status false", "status true", "status true"]);
});
