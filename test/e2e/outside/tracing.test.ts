import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { configMap, Kubernetes } from "./kubernetes.ts";
import { background, goProgram } from "./programs.ts";
import { RealEtcd } from "./standby/real-etcd.ts";
import { EtcdStandby, patient, quick } from "./standby/standbys.ts";

// Goal: the receiver of the OpenTelemetry Collector finds kvraft's spans in the traces of Kubernetes and of etcd.

afterAll(cleanUp);

const flat = (attributes = []) =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, Object.values(value)[0]]));

async function startCollector() {
  const address = `127.0.0.1:${freePorts(1)[0]}`;
  const collector = background([await goProgram("collector"), address]);
  const spansOf = ({ resource, scopeSpans }) =>
    scopeSpans
      .flatMap(({ spans }) => spans)
      .map((span) => ({ ...span, ...flat(resource.attributes), ...flat(span.attributes) }));
  const find = async (wanted) => {
    const look = () =>
      (collector.log().match(/^\{.*\n/gm) ?? [])
        .flatMap((line) => JSON.parse(line).resourceSpans.flatMap(spansOf))
        .find((span) => Object.entries(wanted).every(([key, value]) => span[key] === value));
    // The API server's start alone makes megabytes of spans, so parse them seldom.
    return until(`the span ${JSON.stringify(wanted)}`, () => look() ?? Bun.sleep(1000));
  };
  return { ...collector, address, find };
}

test("kubectl create is one trace from the API server to kvraft, which runs with etcd's flags", async () => {
  await using collector = await startCollector();
  const [member] = planMembers(["db1"]);
  await using server = member.start({
    "enable-distributed-tracing": true,
    "distributed-tracing-address": collector.address,
  });
  await server.ready();
  const file = join(temporaryDirectory(), "tracing.json");
  const type = { apiVersion: "apiserver.config.k8s.io/v1", kind: "TracingConfiguration" };
  await Bun.write(
    file,
    JSON.stringify({ ...type, endpoint: collector.address, samplingRatePerMillion: 1e6 }),
  );
  const kubernetes = await Kubernetes.make();
  await using _ = await kubernetes.startApiServer(member.url, undefined, `--tracing-config-file=${file}`);
  await kubernetes.create(configMap("traced", { value: "x".repeat(5000) }));

  const { traceId } = await collector.find({
    "service.name": "apiserver",
    key: "/configmaps/default/traced",
  });
  const own = await collector.find({ traceId, "service.name": "etcd", name: "etcdserverpb.KV/Txn" });
  expect(own).toMatchObject({ kind: 2, "service.instance.id": "db1", "rpc.response.status_code": "OK" });
  expect(Number(own["kvraft.request.size"])).toBeGreaterThan(5000);
  expect(JSON.stringify(own)).not.toMatch(/traced|xxx/);
  const caller = await collector.find({ traceId, spanId: own.parentSpanId });
  expect(caller).toMatchObject({ "service.name": "apiserver", name: own.name });
});

test("etcd's span of a forwarded write is a child of the standby's", async () => {
  await using collector = await startCollector();
  const flags = [
    ...quick,
    "--enable-distributed-tracing",
    `--distributed-tracing-address=${collector.address}`,
  ];
  await using etcd = await RealEtcd.start({ flags });
  const settings = {
    standby: { of: `${etcd.urls}`, forward: true },
    tracing: { endpoint: `http://${collector.address}`, sampleRate: 1 },
  };
  await using standby = await EtcdStandby.of(etcd, { timings: patient, settings });
  await standby.grpc().call("Put", { key: "k" });

  const own = await collector.find({ "service.name": "kvraft", name: "etcdserverpb.KV/Put" });
  const child = await collector.find({ "service.name": "etcd", parentSpanId: own.spanId });
  for (const key of ["traceId", "name", "kind", "rpc.system.name", "rpc.method", "rpc.response.status_code"])
    expect(own[key], key).toBe(child[key]);
});
