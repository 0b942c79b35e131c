import { afterAll, afterEach, expect, test } from "bun:test";
import { connect } from "node:net";
import { status } from "@grpc/grpc-js";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import {
  DATA,
  frame,
  framed,
  greeting,
  HEADERS,
  RESET,
  requestBlock,
  u32,
} from "../../support/http2-frames.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hello } from "../../support/processes/stranger.ts";
import { repetitions } from "../../support/repetitions.ts";
import { sampleIn } from "../../support/simulated/scrape.ts";
import { hangMs, until } from "../../support/wait.ts";
import { BytesClient } from "../etcd/clients.ts";
import { startWithHttp } from "../http-cluster.ts";

// Goal: any port can use most descriptors of the server. A full port cuts no call, and answers probes.

const sockets = [];
const dropAll = () => {
  for (const socket of sockets.splice(0)) socket.destroy();
};
afterEach(dropAll);
afterAll(cleanUp);

const key = Buffer.from("key");
const post = (route, body) =>
  `POST /v3/${route} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
const grpcCall = (path, message) =>
  Buffer.concat([greeting, frame(HEADERS, 4, 1, requestBlock(path)), frame(DATA, 0, 1, message)]);
/** For each protocol: the port, and the bytes that begin a watch. */
const watches = {
  gRPC: [
    "etcd",
    grpcCall("/etcdserverpb.Watch/Watch", framed(encode("WatchRequest", { createRequest: { key } }))),
  ],
  "the gateway": ["etcd", post("watch", `{"create_request":{"key":"${btoa("key")}"}}`)],
  HTTP: ["http", "GET /v1/watch?key=key HTTP/1.1\r\nHost: localhost\r\n\r\n"],
};
const isRefused = ({ text }) => text.includes("have open calls");

/** The soft limit of descriptors is lower than the hard one, as under systemd. */
async function start(descriptors, options = {}) {
  const wrapper = ["sh", "-c", `ulimit -n ${descriptors} && ulimit -Sn 256 && exec "$@"`, "sh"];
  const cluster = new Cluster({ nodes: 1, wrapper, etcd: {}, ...options });
  const urls = { http: (await startWithHttp(cluster))[0], etcd: cluster.etcdUrls[0] };
  const ask = (port, path, body) =>
    fetch(urls[port] + path, { keepalive: false, ...(body && { method: "POST", body }) });
  const metric = async (name) => sampleIn(await (await ask("http", "/metrics")).text(), name);

  /** Opens connections that send `bytes`, a few at a time. Each has got bytes or was closed. */
  async function open(count, port, bytes) {
    const number = port === "native" ? cluster.ports[0] : Number(new URL(urls[port]).port);
    const links = [];
    const one = () =>
      new Promise((resolve) => {
        const socket = connect(number, "127.0.0.1")
          .on("error", () => {})
          .on("close", resolve);
        const link = { socket, text: "" };
        socket.on("data", (chunk) => {
          link.text += chunk.toString("latin1");
          resolve();
        });
        socket.write(bytes);
        sockets.push(socket);
        links.push(link);
      });
    while (links.length < count) await Promise.all([one(), one()]);
    return links;
  }

  /** Returns those that were neither refused nor closed. */
  async function watch(count, protocol) {
    const links = await open(count, ...watches[protocol]);
    const live = () => links.filter((link) => !isRefused(link) && !link.socket.destroyed);
    await until("the watches", async () => (await metric("watches")) === live().length);
    return live();
  }

  async function expectEvent(links) {
    await cluster.client({ timeoutMs: hangMs }).put(key, "changed");
    const hasEvent = ({ text }) => text.includes("changed") || text.includes(btoa("changed"));
    await until("the event", () => links.every((link) => hasEvent(link) || link.socket.destroyed));
    expect(links.filter(hasEvent).length).toBe(links.length);
  }

  return {
    cluster,
    ask,
    metric,
    open,
    watch,
    expectEvent,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

const many = repetitions(600, 15_000);
const descriptorsForMany = repetitions(1700, 18_000);

test.each(Object.keys(watches))(
  "one port can use most descriptors for watches, which end with their clients: %s",
  async (protocol) => {
    await using server = await start(descriptorsForMany);
    const links = await server.watch(many, protocol);
    expect(links.length).toBe(many);
    await server.expectEvent(links);
    dropAll();
    await until("no watch is left", async () => (await server.metric("watches")) === 0);
    await server.expectEvent(await server.watch(2, protocol));
  },
);

test("native clients get the descriptors of connections that have leaked on another port", async () => {
  await using server = await start(descriptorsForMany);
  await server.open(repetitions(800, 2000), "etcd", greeting);
  await server.open(many, "native", hello());
  expect(await server.metric('connections{side="client"}')).toBe(many);
  expect(await server.metric('connection_limit_hits_total{port="etcd"}')).toBeGreaterThan(0);
});

test("a client that leaks connections gets no watch cut", async () => {
  await using server = await start(1000, { etcd: { connections: 32 } });
  const links = await server.watch(4, "gRPC");
  const [cancelled] = links.splice(0, 1);
  cancelled.socket.write(frame(RESET, 0, 1, u32(8)));
  await until("the end of one watch", async () => (await server.metric("watches")) === 3);
  await server.open(50, "etcd", greeting);
  await server.open(50, "etcd", post("kv/range", `{"key":"${btoa("key")}"}`));
  await server.expectEvent(links);
  await until("the connection without a call has given way", () => cancelled.socket.destroyed);
});

test.each(Object.keys(watches))(
  "ports that are full of watches answer probes and short calls, and say so: %s",
  async (protocol) => {
    await using server = await start(1000);
    const { cluster, ask, metric } = server;
    const links = await server.watch(600, protocol);
    await server.expectEvent(links);
    await server.open(200, "native", hello());
    for (const port of ["etcd", "http"]) expect((await ask(port, "/readyz")).status).toBe(200);
    expect((await ask("etcd", "/v3/lease/keepalive", '{"ID":1}')).status).toBe(200);
    using client = new BytesClient(cluster.etcdAddress(0));
    expect((await client.call("/etcdserverpb.KV/Range", [encode("RangeRequest", { key })])).code).toBe(
      status.OK,
    );
    expect((await client.call("/etcdserverpb.Maintenance/Snapshot", [Buffer.of()])).code).toBe(status.OK);
    expect(await metric("watches")).toBe(links.length);
    for (const port of [watches[protocol][0], "native"])
      expect(await metric(`connection_limit_hits_total{port="${port}"}`)).toBeGreaterThan(0);
    await until("the log says why", () => /Refused a call .* have open calls/.test(cluster.logOf(0)));
  },
);
