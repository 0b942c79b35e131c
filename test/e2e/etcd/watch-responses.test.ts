import { afterAll, beforeAll, expect, test } from "bun:test";
import { DATA, frame, HEADERS, requestBlock } from "../../support/http2-frames.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { GrpcClient, prefix } from "./clients.ts";
import { RawConnection } from "./raw-connection.ts";

// Goal: watch responses are cut as etcd cuts them, also in the cases that the twin (test/e2e/outside) cannot compare.

let cluster;
let etcd;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1, etcd: {} });
  etcd = new GrpcClient(cluster.etcdAddress(0));
});
afterAll(async () => {
  etcd[Symbol.dispose]();
  await cluster[Symbol.asyncDispose]();
  await cleanUp();
});

/** The puts arrive in one write, so the server applies them together. */
async function putTogether(keys) {
  using raw = new RawConnection(cluster.etcdAddress(0));
  raw.send(...keys.map((key, at) => raw.request(2 * at + 1, "Put", { key })));
  const responses = await Promise.all(keys.map((_, at) => raw.response(2 * at + 1)));
  return responses.map(({ header }) => header.revision);
}

const keysOf = (name, count) => Array.from({ length: count }, (_, at) => `${name}/${at}`);

test("watches that share their pages each get one revision in a response, under their own id", async () => {
  const call = await etcd.watch(prefix("shared"));
  for (const watchId of [7n, 1n << 40n])
    call.stream.write({ createRequest: { ...prefix("shared"), watchId } });
  await call.response(2);
  const revisions = (await putTogether([...keysOf("shared", 20), "unwatched"])).slice(0, -1);
  await call.until("all events", () => call.events().length === 60);
  for (const id of [0n, 7n, 1n << 40n])
    expect(
      call.responses
        .filter(({ watchId, created }) => watchId === id && !created)
        .map(({ header, events }) => [header.revision, ...events.map(({ kv }) => kv.modRevision)]),
    ).toEqual(revisions.map((revision) => [revision, revision]));
  call.stream.cancel();
});

test.each([
  ["eetcd, which sends no user agent", {}, false],
  ["Go", { "user-agent": "grpc-go/1.76.0" }, false],
  ["Rust", { "user-agent": "tonic/0.14.11" }, true],
  ["Rust with a name of its own", { "user-agent": "shop/1.0 tonic/0.14.11" }, true],
])("whether the responses to %s share DATA frames", async (name, headers, sharesFrames) => {
  using raw = new RawConnection(cluster.etcdAddress(0));
  raw.send(raw.request(1, "Watch", { createRequest: prefix(name) }, headers));
  await raw.response(1);
  await putTogether(keysOf(name, 20));
  const payloads = () => raw.frames.filter(({ type }) => type === DATA).map(({ payload }) => payload);
  await until("the last event", () => Buffer.concat(payloads()).includes(`${name}/19`));
  expect(payloads().some((payload) => payload.length > 5 + payload.readUInt32BE(1))).toBe(sharesFrames);
});

test("the gateway on HTTP/2 sends each revision in a frame of its own", async () => {
  const head = requestBlock("/v3/watch", { "content-type": "application/json" });
  const body = JSON.stringify({ create_request: { key: btoa("json/"), range_end: btoa("json0") } });
  using raw = new RawConnection(
    cluster.etcdAddress(0),
    frame(HEADERS, 4, 1, head),
    frame(DATA, 1, 1, Buffer.from(body)),
  );
  await raw.frame(DATA, 1);
  const revisions = await putTogether(keysOf("json", 20));
  const texts = () => raw.frames.filter(({ type }) => type === DATA).map(({ payload }) => `${payload}`);
  await until("the last event", () => texts().join("").includes(btoa("json/19")));
  const results = texts().map((text) => JSON.parse(text).result);
  expect(results.slice(1).map(({ header, events }) => [BigInt(header.revision), events.length])).toEqual(
    revisions.map((revision) => [revision, 1]),
  );
});

test("no new watch gets the id of a compacted one, whose cancellation is still answered", async () => {
  const [, revision] = await putTogether(keysOf("old", 2));
  await etcd.call("Put", { key: "old/2" });
  await etcd.call("Compact", { revision: revision + 1n });
  const call = await etcd.watch({ key: "a" });
  call.stream.write({ createRequest: { key: "a", watchId: 1n, startRevision: revision } });
  expect(await call.response(2)).toMatchObject({
    watchId: 1n,
    canceled: true,
    compactRevision: revision + 1n,
  });
  call.stream.write({ createRequest: { key: "a" } });
  expect(await call.response(3)).toMatchObject({ watchId: 2n, created: true });
  call.stream.write({ cancelRequest: { watchId: 1n } });
  expect(await call.response(4)).toMatchObject({ watchId: 1n, canceled: true, compactRevision: 0n });
  call.stream.cancel();
});
