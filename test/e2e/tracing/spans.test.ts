import { afterAll, expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:http2";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { failureOf, GrpcClient } from "../etcd/clients.ts";
import { startReceiver } from "./receiver.ts";

// Goal: each sampled call of the binary has one span, which reveals no key and no value.

afterAll(cleanUp);

const [traceId, parentId] = ["0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"];
const traceparent = `00-${traceId}-${parentId}-01`;

async function startTraced(tracing, wrapper = []) {
  const listen = `127.0.0.1:${freePorts(1)[0]}`;
  const settings = { tracing, http: { listen }, bcryptCost: 4 };
  const cluster = await Cluster.start({ nodes: 1, etcd: {}, settings, wrapper });
  const http = async (path, options = {}) => (await fetch(`http://${listen}${path}`, options)).text();
  return Object.assign(cluster, { http, httpUrl: `http://${listen}` });
}

test("calls of gRPC, the gateway and HTTP join their caller's trace, and a stop exports the open streams", async () => {
  using receiver = await startReceiver();
  await using cluster = await startTraced({ endpoint: `http://127.0.0.1:${receiver.port}` });
  using client = new GrpcClient(cluster.etcdAddress(0));
  await client.enableUsers("app");
  await client.logIn("app");
  const headers = { traceparent, tracestate: "a=1", authorization: `Bearer ${client.headers.token}` };
  client.headers = headers;
  const watch = await client.watch({ key: "app/secret" });
  await client.call("Put", { key: "app/secret", value: "secret".repeat(10) });
  await watch.response(1);
  expect(await failureOf(client.call("DeleteRange", { key: "secret" }))).toContain("permission denied");
  const body = JSON.stringify({ key: btoa("app/secret") });
  await (await fetch(`${cluster.etcdUrls[0]}/v3/kv/range`, { method: "POST", headers, body })).text();
  headers.authorization = `Basic ${btoa("app:pw-app")}`;
  const answer = await cluster.http("/v1/kv/app/secret", { method: "PUT", headers, body: "secret" });
  expect(await cluster.http("/secret?secret", { headers })).toContain("secret");
  await cluster.http("/v1/kv?prefix=secret", { headers });
  const events = await fetch(`${cluster.httpUrl}/v1/watch?prefix=app/secret`, { headers });
  await events.body.getReader().read();
  expect(await cluster.stop(0)).toBe(0);

  const spans = receiver.spans();
  const service = { "service.name": "kvraft", "service.instance.id": cluster.address(0) };
  expect(spans).toMatchObject(Array(8).fill({ traceId, parentId, traceState: "a=1", ...service }));
  const byName = Object.fromEntries(spans.map((span) => [span.name, span]));
  expect(byName).toMatchObject({
    "etcdserverpb.KV/Put": {
      "user.name": "app",
      "rpc.response.status_code": "OK",
      "kvraft.request.size": 74,
    },
    "etcdserverpb.KV/DeleteRange": { "rpc.response.status_code": "PERMISSION_DENIED", isError: false },
    "etcdserverpb.KV/Range": { "user.name": "app", "rpc.response.status_code": "OK" },
    "etcdserverpb.Watch/Watch": { "rpc.response.status_code": "UNAVAILABLE", isError: true },
    "PUT /v1/kv/{key}": {
      "user.name": "app",
      "http.request.body.size": 6,
      "http.response.body.size": answer.length,
    },
    GET: { "http.response.status_code": 404, isError: false },
    "GET /v1/kv": { "http.response.status_code": 403 },
    "GET /v1/watch": { "http.response.status_code": 200 },
  });
  expect(byName["etcdserverpb.Watch/Watch"]["kvraft.response.size"]).toBeGreaterThan(74);
  expect(byName["GET /v1/watch"]["http.response.body.size"]).toBeGreaterThan(0);
  expect(Buffer.concat(receiver.requests).toString("latin1")).not.toMatch(/secret|pw-app/);
});

test("the sample rate decides unless a valid traceparent does, and the export can use TLS", async () => {
  const tls = await (await TestCa.make(temporaryDirectory())).server();
  using receiver = await startReceiver({ tls });
  const variables = ["env", `NODE_EXTRA_CA_CERTS=${tls.ca}`, "KVRAFT_TRACING_SAMPLERATE=1.0"];
  await using cluster = await startTraced({ endpoint: `https://127.0.0.1:${receiver.port}` }, variables);
  const invalid = ["", "x".repeat(4000), `${traceparent}-more`, traceparent.replace(traceId, "0".repeat(32))];
  for (const given of [...invalid, `00-${traceId}-${parentId}-00`])
    await cluster.http("/livez", { headers: { traceparent: given } });
  await cluster.http("/readyz", { headers: { traceparent, tracestate: "a=1,".repeat(200) } });
  expect(await receiver.span("GET /readyz")).toMatchObject({ parentId, traceState: undefined });
  expect(receiver.spans().map((span) => span.parentId)).toEqual([...invalid.map(() => undefined), parentId]);
});

test("a collector that is down costs spans, which the metric counts, and one that hangs prevents no stop", async () => {
  const [port] = freePorts(1);
  await using cluster = await startTraced({ endpoint: `http://127.0.0.1:${port}` });
  const put = () => cluster.http("/v1/kv/k", { method: "PUT", headers: { traceparent }, body: "v" });
  await put();
  await until("the span is dropped", async () =>
    (await cluster.http("/metrics")).includes("\nkvraft_tracing_dropped_spans_total 1\n"),
  );
  using receiver = await startReceiver({ port });
  receiver.answer = () => {};
  await put();
  await receiver.span("PUT /v1/kv/{key}");
  expect(await cluster.http("/v1/kv/k")).toBe("v");
  expect(await cluster.stop(0)).toBe(0);
  expect(cluster.logOf(0).match(/Cannot export spans/g)).toHaveLength(1);
});

test("gRPC joins repeated tracestate headers, and the server warns of OTEL_ variables", async () => {
  using receiver = await startReceiver();
  const variables = ["env", "OTEL_EXPORTER_OTLP_HEADERS=secret", "OTEL_SERVICE_NAME="];
  await using cluster = await startTraced({ endpoint: `http://127.0.0.1:${receiver.port}` }, variables);
  const name = "etcdserverpb.Maintenance/Status";
  const head = { ":method": "POST", ":path": `/${name}`, "content-type": "application/grpc" };
  const session = connect(cluster.etcdUrls[0]);
  const stream = session.request({ ...head, traceparent, tracestate: ["a=1", "b=2"] });
  stream.resume().end(Buffer.alloc(5));
  await once(stream, "close");
  session.destroy();
  expect([(await receiver.span(name)).traceState, cluster.logOf(0)]).toEqual([
    "a=1,b=2",
    expect.stringContaining("variables are ignored: OTEL_EXPORTER_OTLP_HEADERS; use"),
  ]);
});
