import { afterAll, beforeAll, expect, test } from "bun:test";
import { $ } from "bun";
import { stringify } from "yaml";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { linkAsEtcd, startLogged } from "../../etcd/as-etcd.ts";
import { outputOf } from "../programs.ts";
import { connectMachines, etcdctl, filesOf, machines } from "./control-plane.ts";
import { assertIsolated } from "./isolation.ts";

// Goal: kvraft starts as Cilium's tests, k3s and kind start etcd. Those programs do not run here; each test names the source
// that it follows. CONTROL_ETCD names a real etcd, which passes too.

assertIsolated();
afterAll(cleanUp);

const { ETCDCTL, CONTROL_ETCD } = process.env;
const etcd = CONTROL_ETCD ?? linkAsEtcd();
const [node] = machines;
const { ca, cert, key } = filesOf("etcd/healthcheck-client");
const login = [`--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`];

/** Runs etcdctl on the node. */
const ask = (url: string, words: string) =>
  outputOf(
    node.inside(
      ...[ETCDCTL, `--endpoints=${url}`, "--dial-timeout=1m", "--command-timeout=1m"],
      ...(url.startsWith("https:") ? login : []),
      ...words.split(" "),
    ),
  );

beforeAll(async () => {
  await connectMachines();
  const certificates = ["ca", "server", "peer", "healthcheck-client"].map((name) => `certs etcd-${name}`);
  await node.kubeadm([...certificates, "etcd local"]);
});

// The target start-kvstores of its Makefile.
test("Cilium's tests: flags with one dash, which advertise 0.0.0.0", async () => {
  const flags = `-name etcd0 -advertise-client-urls http://0.0.0.0:4001 -listen-client-urls http://0.0.0.0:4001
    -listen-peer-urls http://0.0.0.0:2380 -initial-cluster-token etcd-cluster-1 -initial-cluster-state new`;
  const command = node.inside("env", "ETCD_UNSUPPORTED_ARCH=amd64", etcd, ...flags.split(/\s+/));
  await using server = startLogged(command, { cwd: temporaryDirectory() });
  await server.ready();
  expect(await ask(`http://${node.ip}:4001`, "put cilium/a 1")).toBe("OK\n");
});

// pkg/etcd/etcd.go, and ETCDConfig in pkg/daemons/executor/executor.go.
test("k3s: a file in the data directory, for a new cluster, a restart, a temporary copy and --cluster-reset", async () => {
  const dataDir = temporaryDirectory();
  const trust = ({ ca, cert, key }) => ({
    "cert-file": cert,
    "key-file": key,
    "client-cert-auth": true,
    "trusted-ca-file": ca,
  });
  const name = "cp1-5f0c1a2b";
  const usual = {
    name,
    "data-dir": dataDir,
    "listen-client-urls": `https://127.0.0.1:2379,${node.url}`,
    "listen-client-http-urls": "https://127.0.0.1:2382",
    "listen-metrics-urls": "http://127.0.0.1:2381",
    "listen-peer-urls": `https://127.0.0.1:2380,${node.peerUrl}`,
    "advertise-client-urls": node.url,
    "client-transport-security": trust(filesOf("etcd/server")),
    "peer-transport-security": trust(filesOf("etcd/peer")),
    "snapshot-count": 10_000,
    "heartbeat-interval": 500,
    "election-timeout": 5000,
    logger: "zap",
    "log-outputs": ["stderr"],
    "socket-options": { "reuse-address": true, "reuse-port": true },
    "experimental-initial-corrupt-check": true,
    "experimental-watch-progress-notify-interval": 5e9,
  };
  const initial = {
    "initial-advertise-peer-urls": node.peerUrl,
    "initial-cluster": `${name}=${node.peerUrl}`,
    "initial-cluster-state": "new",
  };
  const forced = (scheme: string) => ({
    "force-new-cluster": true,
    "listen-client-urls": `${scheme}://127.0.0.1:2379`,
    "listen-client-http-urls": `${scheme}://127.0.0.1:2382`,
    "listen-peer-urls": `${scheme}://127.0.0.1:2380`,
    "advertise-client-urls": `${scheme}://127.0.0.1:2379`,
  });
  async function startAndAsk(settings: object, ...commands: string[]): Promise<string> {
    const config = { ...usual, ...settings };
    const path = `${config["data-dir"]}/config`;
    await Bun.write(path, stringify(config));
    await using server = startLogged(node.inside(etcd, `--config-file=${path}`));
    await server.ready();
    expect(server.log()).not.toContain("unknown key");
    let output = "";
    for (const words of commands) output += await ask(config["advertise-client-urls"], words);
    await server.kill("SIGTERM");
    return output;
  }
  // k3s starts only if it finds its name and its peer URL among the members.
  const listed = new RegExp(`^a\n1\n\\w+, started, ${name}, ${node.peerUrl}, [^\n]*\n$`);

  await Bun.write(`${dataDir}/name`, name);
  expect(await startAndAsk(initial, "put a 1")).toBe("OK\n");
  expect(await startAndAsk({}, "get a", "member list")).toMatch(listed);

  const noTrust = () => ({ ...trust({ ca: "", cert: "", key: "" }), "client-cert-auth": false });
  const copy = {
    ...forced("http"),
    "data-dir": `${temporaryDirectory()}/etcd-tmp`,
    "initial-advertise-peer-urls": "http://127.0.0.1:2380",
    "listen-metrics-urls": undefined,
    "client-transport-security": noTrust(),
    "peer-transport-security": noTrust(),
    "max-snapshots": 0,
    "max-wals": 0,
  };
  await $`cp -a ${dataDir} ${copy["data-dir"]}`;
  expect(await startAndAsk(copy, "get a")).toBe("a\n1\n");

  expect(await startAndAsk({ ...initial, ...forced("https") }, "get a", "member list")).toMatch(listed);
  expect(await startAndAsk({}, "get a", "member list")).toMatch(listed);
});

// images/base/files/usr/local/bin/entrypoint, which renews no certificate of etcd.
test("kind: kubeadm's static pod, in which a restart of the node replaces the address", async () => {
  node.startPod("etcd", etcd);
  await etcdctl("put a 1");
  await node.pod.kill();
  await $`ip -n ${node.name} address flush dev eth0 && ip -n ${node.name} address add 10.0.0.9/24 dev eth0`;
  await $`sed -i s/${node.ip}/10.0.0.9/g ${node.manifestPath("etcd")}`;
  await using _pod = node.startPod("etcd", etcd);
  await node.healthy();
  expect(await ask("https://127.0.0.1:2379", "put a 2 --prev-kv")).toBe("OK\na\n1\n");
});
