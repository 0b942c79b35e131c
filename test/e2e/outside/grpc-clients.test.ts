import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installPythonPackages } from "../../support/processes/install.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { java, rust, source } from "./grpc-programs.ts";
import { outputOf, startEtcd } from "./programs.ts";

// Goal: other implementations of HTTP/2 work with ours. Three of them put 30 MB, list it in one answer, and wait for its
// events. Rust's closes a connection that holds too many small frames, so it gets a burst of small events.

afterAll(cleanUp);

async function python() {
  return [
    join(await installPythonPackages("etcd3==0.12.0", "protobuf==3.20.3"), "python"),
    source("smoke.py"),
  ];
}

test.each([
  ["jetcd on Java", () => java("Smoke.java")],
  ["etcd3 on Python", python],
  ["etcd3 on Node.js", () => ["node", source("smoke.mjs")]],
])("%s puts, lists and watches under mutual TLS", async (_, install) => {
  const command = await install();
  const ca = await TestCa.make(temporaryDirectory());
  await using cluster = await Cluster.start({
    nodes: 1,
    etcd: {},
    tls: await ca.server(["localhost", "127.0.0.1"]),
  });
  const { cert, key } = await ca.client("worker");
  expect(await outputOf([...command, new URL(cluster.etcdUrls[0]).port, ca.ca, cert, key])).toBe(
    "30000000\n",
  );
});

test("on etcd, Rust's etcd-client gets all events of a burst that it reads late", async () => {
  const program = await rust("watcher");
  await using etcd = await startEtcd();
  expect(await outputOf([program, etcd.address])).toBe("20000\n");
});

test("on kvraft, Rust's etcd-client gets all events of a burst that it reads late", async () => {
  const program = await rust("watcher");
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  expect(await outputOf([program, cluster.etcdAddress(0)])).toBe("20000\n");
});
