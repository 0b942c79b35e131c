/** Three nodes as kubeadm sets them up. Only its phases `certs` and `etcd local` run; etcdctl makes the calls of `join`. */
import { readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { $ } from "bun";
import { parse } from "yaml";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { linkAsEtcd, startLogged } from "../../etcd/as-etcd.ts";
import { outputOf, run } from "../programs.ts";

const { KUBEADM, ETCDCTL } = process.env;
const kvraftAsEtcd = linkAsEtcd();

/** A node of the control plane, with its own network, /etc/kubernetes and /var/lib. */
class Machine {
  readonly directory = temporaryDirectory();
  readonly name;
  readonly ip;
  readonly url;
  readonly peerUrl;
  pod;
  container;

  constructor(number) {
    [this.name, this.ip] = [`cp${number}`, `10.0.0.${number}`];
    [this.url, this.peerUrl] = [`https://${this.ip}:2379`, `https://${this.ip}:2380`];
  }

  async connect() {
    const { name, ip, directory } = this;
    await $`mkdir -p ${directory}/kubernetes/pki/etcd ${directory}/lib && ip netns add ${name}`;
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
      this.directory,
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
    const path = `${this.directory}/kubeadm.yml`;
    writeFileSync(path, documents.map((each) => JSON.stringify(each)).join("\n---\n"));
    for (const phase of phases)
      await outputOf(this.inside(KUBEADM, "init", "phase", ...phase.split(" "), `--config=${path}`));
  }

  manifestPath(name) {
    return `${this.directory}/kubernetes/manifests/${name}.yaml`;
  }

  /** `program` stands for the image's `etcd`. Returns the pod, which the probes ask from then on. */
  startPod(manifest = "etcd", program = kvraftAsEtcd) {
    this.container = parse(readFileSync(this.manifestPath(manifest), "utf8")).spec.containers[0];
    const { command, env = [] } = this.container;
    const variables = Object.fromEntries(env.map(({ name, value }) => [name, value]));
    const PATH = `${dirname(program)}:${process.env["PATH"]}`;
    this.pod = startLogged(this.inside(...command), { env: { ...variables, PATH } });
    return this.pod;
  }

  /** Does what `kubeadm join` does. */
  async join(program?) {
    await $`cp ${pki}/etcd/ca.crt ${pki}/etcd/ca.key ${this.directory}/kubernetes/pki/etcd`;
    const added = await etcdctl(`member add ${this.name} --learner --peer-urls=${this.peerUrl}`);
    const flags = {
      "initial-cluster": /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added)[1],
      "initial-cluster-state": "existing",
    };
    const certificates = ["server", "peer", "healthcheck-client"].map((name) => `certs etcd-${name}`);
    await this.kubeadm([...certificates, "etcd local"], flags);
    this.startPod("etcd", program);
    await etcdctl(`member promote ${/^Member +(\w+)/.exec(added)[1]}`);
    await this.healthy();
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
    for (const probe of Object.keys(this.container).filter((key) => key.endsWith("Probe")))
      await until(
        `${probe} of ${this.name}`,
        () => Bun.sleep(100).then(() => this.passes(probe)),
        60_000,
        this.pod.log,
      );
  }
}

export const machines = [1, 2, 3].map((number) => new Machine(number));
const [first] = machines;
const pki = `${first.directory}/kubernetes/pki`;
export const filesOf = (name) => ({
  ca: `${pki}/etcd/ca.crt`,
  cert: `${pki}/${name}.crt`,
  key: `${pki}/${name}.key`,
});

/** kubeadm repeats each call until it succeeds. */
export async function etcdctl(words, { url } = first) {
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

export async function connectMachines() {
  await $`mkdir /etc/kubernetes && ip link add switch type bridge && ip address add 10.0.0.100/24 dev switch`;
  await $`ip link set switch up`;
  for (const machine of machines) await machine.connect();
}
