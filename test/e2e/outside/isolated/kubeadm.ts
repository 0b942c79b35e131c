import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { $ } from "bun";
import { parse } from "yaml";
import { linkAsEtcd, startLogged } from "../../etcd/as-etcd.ts";
import { cleanUp, temporaryFolder } from "../../processes.ts";
import { until } from "../../wait.ts";
import { configMap, Kubernetes } from "../kubernetes.ts";
import { outputOf, run } from "../programs.ts";
import { assertIsolated } from "./isolation.ts";

// Of kubeadm only the phases `certs` and `etcd local` run. etcdctl makes the calls of its `join` and `reset`.

assertIsolated();
afterAll(cleanUp);

const { KUBEADM, ETCDCTL, ETCDUTL } = process.env;
const PATH = `${dirname(linkAsEtcd())}:${process.env["PATH"]}`;

/** A node of the control plane, with its own network, /etc/kubernetes and /var/lib. */
class Machine {
  readonly folder = temporaryFolder();
  readonly name;
  readonly ip;
  readonly url;
  readonly peerUrl;
  pod;

  constructor(number) {
    [this.name, this.ip] = [`cp${number}`, `10.0.0.${number}`];
    [this.url, this.peerUrl] = [`https://${this.ip}:2379`, `https://${this.ip}:2380`];
  }

  async connect() {
    const { name, ip, folder } = this;
    await $`mkdir -p ${folder}/kubernetes/pki/etcd ${folder}/lib && ip netns add ${name}`;
    await $`ip link add ${name} type veth peer name eth0 netns ${name} && ip link set ${name} master switch up`;
    await $`ip -n ${name} address add ${ip}/24 dev eth0 && ip -n ${name} link set eth0 up && ip -n ${name} link set lo up`;
    await $`ip -n ${name} route add default via 10.0.0.100`;
  }

  inside(...command) {
    const mounts =
      'mount -n --bind "$0/kubernetes" /etc/kubernetes && mount -n --bind "$0/lib" /var/lib && exec "$@"';
    return [
      "nsenter",
      `--net=/run/netns/${this.name}`,
      "unshare",
      "--mount",
      "sh",
      "-c",
      mounts,
      this.folder,
      ...command,
    ];
  }

  async kubeadm(phases, flags = {}) {
    const apiVersion = "kubeadm.k8s.io/v1beta4";
    const nodeRegistration = { name: this.name, criSocket: "unix:///run/none.sock" };
    const extraArgs = Object.entries(flags).map(([name, value]) => ({ name, value }));
    const documents = [
      {
        apiVersion,
        kind: "InitConfiguration",
        nodeRegistration,
        localAPIEndpoint: { advertiseAddress: this.ip },
      },
      {
        apiVersion,
        kind: "ClusterConfiguration",
        kubernetesVersion: "v1.34.0",
        etcd: { local: { extraArgs } },
      },
    ];
    const path = `${this.folder}/kubeadm.yml`;
    writeFileSync(path, documents.map((each) => JSON.stringify(each)).join("\n---\n"));
    for (const phase of phases)
      await outputOf(this.inside(KUBEADM, "init", "phase", ...phase.split(" "), `--config=${path}`));
  }

  get container() {
    return parse(readFileSync(`${this.folder}/kubernetes/manifests/etcd.yaml`, "utf8")).spec.containers[0];
  }

  startPod() {
    this.pod = startLogged(this.inside(...this.container.command), { env: { PATH } });
  }

  /** Asks as the kubelet does: from the machine, and without a certificate. */
  async passes(probe) {
    const { scheme, host, port, path } = this.container[probe].httpGet;
    const number = this.container.ports?.find(({ name }) => name === port)?.containerPort ?? port;
    return (
      (await run(this.inside("curl", "-fs", "--noproxy", "*", `${scheme}://${host}:${number}${path}`)))
        .status === 0
    );
  }

  async healthy() {
    for (const probe of ["startupProbe", "livenessProbe", "readinessProbe"])
      await until(
        `${probe} of ${this.name}`,
        () => Bun.sleep(100).then(() => this.passes(probe)),
        60_000,
        this.pod.log,
      );
  }
}

const machines = [1, 2, 3].map((number) => new Machine(number));
const [first, second, third] = machines;
const pki = `${first.folder}/kubernetes/pki`;
const filesOf = (name) => ({
  ca: `${pki}/etcd/ca.crt`,
  cert: `${pki}/${name}.crt`,
  key: `${pki}/${name}.key`,
});
let kube, apiServer;

/** kubeadm repeats each call until it succeeds. */
async function etcdctl(words, { url } = first) {
  const { ca, cert, key } = filesOf("etcd/healthcheck-client");
  const command = [
    ETCDCTL,
    `--endpoints=${url}`,
    `--cacert=${ca}`,
    `--cert=${cert}`,
    `--key=${key}`,
    ...words.split(" "),
  ];
  let last;
  const attempt = async () => {
    if (last !== undefined) await Bun.sleep(500);
    last = await run(command);
    return last.status === 0 && last.stdout;
  };
  return until(words, attempt, 60_000, () => last.stderr);
}

const members = async () =>
  (await etcdctl("member list"))
    .trim()
    .split("\n")
    .map((line) => line.split(", "));
const maps = () => kube.kubectl("get configmaps -o name");

async function expectVoters(...wanted) {
  expect((await members()).map((row) => row.slice(1)).sort()).toEqual(
    wanted.map(({ name, peerUrl, url }) => ["started", name, peerUrl, url, "false"]),
  );
}

beforeAll(async () => {
  await $`mkdir /etc/kubernetes && ip link add switch type bridge && ip address add 10.0.0.100/24 dev switch`;
  await $`ip link set switch up`;
  for (const machine of machines) await machine.connect();
  kube = await Kubernetes.make();
});

test("the first static pod passes its probes, and carries an API server", async () => {
  await first.kubeadm(["certs all", "etcd local"]);
  first.startPod();
  await first.healthy();
  apiServer = await kube.startApiServer(first.url, filesOf("apiserver-etcd-client"));
  await kube.create(configMap("alone"));
  await expectVoters(first);
});

test("two machines join as learners, and are promoted", async () => {
  for (const machine of [second, third]) {
    await $`cp ${pki}/etcd/ca.crt ${pki}/etcd/ca.key ${machine.folder}/kubernetes/pki/etcd`;
    const added = await etcdctl(`member add ${machine.name} --learner --peer-urls=${machine.peerUrl}`);
    const flags = {
      "initial-cluster": /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added)[1],
      "initial-cluster-state": "existing",
    };
    await machine.kubeadm(["certs etcd-server", "certs etcd-peer", "etcd local"], flags);
    machine.startPod();
    await etcdctl(`member promote ${/^Member +(\w+)/.exec(added)[1]}`);
    await machine.healthy();
  }
  await expectVoters(...machines);
  expect(await etcdctl("get --keys-only --prefix /registry/configmaps/default", third)).toContain("alone");
});

test("the first pod restarts as one of three, although its manifest lists only itself", async () => {
  await first.pod.kill();
  await etcdctl("put meanwhile 1", second);
  first.startPod();
  await first.healthy();
  expect(await etcdctl("get meanwhile")).toBe("meanwhile\n1\n");
  await expectVoters(...machines);
});

test("etcdutl restores a snapshot under the same three manifests", async () => {
  const snapshot = `${temporaryFolder()}/etcd.db`;
  await etcdctl(`snapshot save ${snapshot}`);
  await until("the API server has reconnected", () => maps().catch(() => false), 60_000);
  await kube.create(configMap("too-late"));
  await apiServer.kill();
  await Promise.all(machines.map(({ pod }) => pod.kill("SIGTERM")));
  for (const machine of machines) {
    renameSync(`${machine.folder}/lib/etcd`, `${machine.folder}/lib/etcd.old`);
    const flags = [
      `--name=${machine.name}`,
      `--initial-advertise-peer-urls=${machine.peerUrl}`,
      `--initial-cluster=${machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`)}`,
    ];
    await outputOf(
      machine.inside(ETCDUTL, "snapshot", "restore", snapshot, "--data-dir=/var/lib/etcd", ...flags),
    );
    machine.startPod();
  }
  for (const machine of machines) await machine.healthy();
  await expectVoters(...machines);
  apiServer = await kube.startApiServer(first.url, filesOf("apiserver-etcd-client"));
  expect(await maps()).toBe("configmap/alone\n");
});

test("two machines find their members by their peer URLs, and leave", async () => {
  for (const machine of [third, second]) {
    const [id] = (await members()).find((row) => row[3] === machine.peerUrl);
    await etcdctl(`member remove ${id}`);
    await machine.pod.kill("SIGTERM");
  }
  await expectVoters(first);
  await first.healthy();
  await kube.create(configMap("last"));
  expect(await maps()).toBe("configmap/alone\nconfigmap/last\n");
});
