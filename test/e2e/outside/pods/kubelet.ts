import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import type { RoutedNetwork } from "../../routed-network.ts";
import type { Kubernetes } from "../kubernetes.ts";
import { background, run } from "../programs.ts";
import { commandOf, enter, environmentOf, idsOf, makeVolume } from "./container.ts";

/** The machine of the network from which probes, clients and Jobs come. The others are for the servers. */
const ownMachine = 0;
/** The hosts file always has this length and is overwritten in place, so that no reader finds it empty. */
const hostsBytes = 4096;

/**
 * Stands in for all that lies between an API server and the processes of one namespace: the scheduler, the kubelet, the
 * volumes and DNS. A real kubelet would change settings of the whole machine.
 */
export class Kubelet {
  /** The pods that have a process, by name. */
  readonly pods = new Map();
  /** The process of each Job's pod, by the pod's uid, the newest last. */
  readonly jobs = new Map();
  /** What no healthy pod does: it ends by itself, with an error or too late, or fails its liveness probe. */
  readonly troubles: string[] = [];
  /** While this is true, the names keep their addresses, as in a cache of DNS. */
  areNamesStale = false;
  /** While this is true, no Job starts or ends. */
  holdsJobs = false;
  readonly #kube: Kubernetes;
  readonly #namespace: string;
  readonly #network: RoutedNetwork;
  readonly #images: Record<string, string>;
  readonly #freeMachines: number[];
  /** The machine of each pod's name. A pod's successor has the same address, until `move`. */
  readonly #machines = new Map<string, number>();
  /** The directory of each claim, by its uid. */
  readonly #volumes = new Map<string, string>();
  readonly #hosts = join(temporaryDirectory(), "hosts");
  readonly #resolvers = join(temporaryDirectory(), "resolv.conf");
  readonly #jobResolvers = join(temporaryDirectory(), "resolv.conf");
  #isStopped = false;
  #loop: Promise<void> | undefined;

  constructor(kube, namespace, network, machineCount, images) {
    [this.#kube, this.#namespace, this.#network, this.#images] = [kube, namespace, network, images];
    this.#freeMachines = Array.from({ length: machineCount - 1 }, (_, at) => at + 1);
    writeFileSync(this.#hosts, "");
    // Nothing listens there, so an unknown name fails at once.
    writeFileSync(this.#resolvers, "nameserver 127.0.0.1\n");
    writeFileSync(this.#jobResolvers, "nameserver 127.0.0.2\n");
    for (const file of [this.#hosts, this.#resolvers, this.#jobResolvers]) chmodSync(file, 0o644);
  }

  async start() {
    await this.#kube.create({ apiVersion: "v1", kind: "Node", metadata: { name: this.#namespace } });
    const names = background([
      ...this.#network.on(ownMachine),
      process.execPath,
      join(import.meta.dir, "no-such-name.ts"),
    ]);
    await until("the name server listens", () => names.log().includes("listening"), 60_000, names.log);
    this.#loop = (async () => {
      for (; !this.#isStopped; await Bun.sleep(250))
        await this.#reconcile().catch((error) => console.error("The kubelet tries again:", error));
    })();
  }

  async stop() {
    this.#isStopped = true;
    await this.#loop;
  }

  /** Gives the next pod of this name an address that no pod has had. */
  move(name) {
    this.#machines.delete(name);
  }

  /** As `kubectl exec`. */
  exec(name, ...command) {
    return run([...this.pods.get(name).entrance, ...command]);
  }

  /** Returns the start of a command that runs a client in the network of the pods, with their names. */
  get beside(): string[] {
    const mounts = `mount -n --bind ${this.#hosts} /etc/hosts && mount -n --bind ${this.#resolvers} /etc/resolv.conf`;
    return [
      ...this.#network.on(ownMachine),
      "unshare",
      "--mount",
      "sh",
      "-c",
      `${mounts} && exec "$@"`,
      "sh",
    ];
  }

  /** Sends a request to a named port of a pod. The status is 0 without an answer. */
  async get(name, { port, path, httpHeaders = [], scheme = "HTTP" }, timeoutSeconds = 30) {
    const { address, container } = this.pods.get(name);
    const { containerPort } = container.ports.find((each) => each.name === port);
    const curl = ["curl", "-sk", "--noproxy", "*", "-m", `${timeoutSeconds}`, "-w", "%{http_code}"];
    const headers = httpHeaders.flatMap((header) => ["-H", `${header.name}: ${header.value}`]);
    const url = `${scheme.toLowerCase()}://${address.includes(":") ? `[${address}]` : address}:${containerPort}${path}`;
    const { stdout } = await run([...this.#network.on(ownMachine), ...curl, ...headers, url]);
    return { status: Number(stdout.slice(-3)), text: stdout.slice(0, -3) };
  }

  get logs(): string {
    const servers = [...this.pods].map(([name, { server }]) => `\n--- ${name}\n${server.log().slice(-3000)}`);
    return `${servers.join("")}\n--- the last Job\n${this.jobLog}`;
  }

  get jobLog(): string {
    return [...this.jobs.values()].at(-1)?.log() ?? "";
  }

  async #api(method, path, body = undefined, group = "api/v1") {
    const response = await this.#kube.request(
      method,
      `/${group}/namespaces/${this.#namespace}/${path}`,
      body,
    );
    const object = await response.json();
    // After a conflict, the next round sees the newer object.
    if (response.status === 404 || response.status === 409) return undefined;
    if (!response.ok) throw new Error(`${method} ${path}: ${object.message}`);
    return object;
  }

  async #reconcile() {
    for (const pod of (await this.#api("GET", "pods")).items) {
      const running = this.pods.get(pod.metadata.name);
      if (pod.metadata.deletionTimestamp !== undefined) await this.#end(pod, running);
      else if (pod.spec.nodeName === undefined) await this.#bind(pod);
      else if (pod.spec.restartPolicy === "Never") await this.#runToEnd(pod);
      else await this.#report(pod, running ?? (await this.#run(pod)));
    }
    if (!this.areNamesStale) await this.#publishNames();
  }

  async #bind({ metadata: { name, uid }, spec }) {
    for (const { persistentVolumeClaim } of (spec.volumes ?? []).filter(
      (each) => each.persistentVolumeClaim,
    )) {
      const claim = await this.#api("GET", `persistentvolumeclaims/${persistentVolumeClaim.claimName}`);
      if (claim === undefined || claim.metadata.deletionTimestamp !== undefined) return;
    }
    await this.#api("POST", `pods/${name}/binding`, {
      metadata: { name, uid },
      target: { name: this.#namespace },
    });
  }

  async #directoryOf({ emptyDir, configMap, secret, persistentVolumeClaim }, group) {
    if (emptyDir) return makeVolume(group);
    if (configMap) {
      const { data } = await this.#api("GET", `configmaps/${configMap.name}`);
      return makeVolume(group, data, configMap.defaultMode);
    }
    if (secret) {
      const found = await this.#api("GET", `secrets/${secret.secretName}`);
      const { data } = found ?? (secret.optional ? { data: {} } : undefined);
      const files = Object.entries(data).map(([name, text]) => [name, Buffer.from(text, "base64")]);
      return makeVolume(group, Object.fromEntries(files), secret.defaultMode);
    }
    const { uid } = (await this.#api("GET", `persistentvolumeclaims/${persistentVolumeClaim.claimName}`))
      .metadata;
    if (!this.#volumes.has(uid)) this.#volumes.set(uid, makeVolume(group));
    return this.#volumes.get(uid);
  }

  /** Returns the start of a command that runs a program in the pod's container. */
  async #entranceOf(pod, machine, resolvers): Promise<string[]> {
    const directories = {};
    for (const volume of pod.spec.volumes ?? [])
      directories[volume.name] = await this.#directoryOf(volume, idsOf(pod).fsGroup);
    const files = { "/etc/hosts": this.#hosts, "/etc/resolv.conf": resolvers };
    return [
      ...this.#network.on(machine),
      ...enter(pod, this.#images[pod.spec.containers[0].image], directories, files),
      ...["env", "-i", ...Object.entries(environmentOf(pod)).map((variable) => variable.join("="))],
    ];
  }

  async #run(pod) {
    const [{ name, uid }, [container]] = [pod.metadata, pod.spec.containers];
    if (!this.#machines.has(name)) this.#machines.set(name, this.#freeMachines.shift());
    const machine = this.#machines.get(name);
    const entrance = await this.#entranceOf(pod, machine, this.#resolvers);
    const server = background([...entrance, ...commandOf(container)]);
    const address = this.#network.address(machine);
    const host = `${pod.spec.hostname}.${pod.spec.subdomain}`;
    const running = {
      name,
      host,
      uid,
      container,
      address,
      entrance,
      server,
      isStarted: false,
      isReady: false,
    };
    this.pods.set(name, running);
    server.child.exited.then((status) => {
      if (running.killer === undefined || status !== 0)
        this.troubles.push(`${name} ended with ${status}: ${server.log().slice(-2000)}`);
    });
    void this.#watch(running);
    return running;
  }

  async #watch(running) {
    const { name, container } = running;
    const fail = (probe) => this.troubles.push(`${name} has failed its ${probe} probe`);
    await this.#probe(running, container.startupProbe, (isOk) => {
      running.isStarted = isOk;
      if (!isOk) fail("startup");
      return "done";
    });
    void this.#probe(running, container.livenessProbe, (isOk) => isOk || fail("liveness"));
    void this.#probe(running, container.readinessProbe, (isOk) => {
      running.isReady = isOk;
    });
  }

  /** Calls `judged` after each success, and after as many failures in a row as the probe allows. */
  async #probe(running, { httpGet, periodSeconds, timeoutSeconds, failureThreshold }, judged) {
    const isWanted = () => !this.#isStopped && running.killer === undefined;
    for (let failures = 0; isWanted(); await Bun.sleep(1000 * periodSeconds)) {
      const { status } = await this.get(running.name, httpGet, timeoutSeconds);
      failures = status >= 200 && status < 400 ? 0 : failures + 1;
      const isJudged = isWanted() && (failures === 0 || failures >= failureThreshold);
      if (isJudged && judged(failures === 0) === "done") return;
    }
  }

  async #report(pod, { address, isReady }) {
    const ready = { type: "Ready", status: isReady ? "True" : "False" };
    if (pod.status.conditions.some(({ type, status }) => type === ready.type && status === ready.status))
      return;
    const conditions = [{ ...ready, lastTransitionTime: new Date().toISOString() }];
    const status = { ...pod.status, phase: "Running", podIP: address, podIPs: [{ ip: address }], conditions };
    await this.#api("PUT", `pods/${pod.metadata.name}/status`, { ...pod, status });
  }

  async #runToEnd(pod) {
    if (this.holdsJobs) return;
    const { name, uid } = pod.metadata;
    if (!this.jobs.has(uid)) {
      const entrance = await this.#entranceOf(pod, ownMachine, this.#jobResolvers);
      this.jobs.set(uid, background([...entrance, ...commandOf(pod.spec.containers[0])]));
    }
    const { exitCode, signalCode } = this.jobs.get(uid).child;
    const phase = exitCode === 0 ? "Succeeded" : (exitCode ?? signalCode) === null ? "Running" : "Failed";
    if (phase !== pod.status.phase)
      await this.#api("PUT", `pods/${name}/status`, { ...pod, status: { ...pod.status, phase } });
  }

  async #end({ metadata: { name, uid, deletionGracePeriodSeconds } }, running) {
    this.jobs.get(uid)?.child.kill("SIGKILL");
    if (running !== undefined) {
      const { child } = running.server;
      const isAlive = child.exitCode === null && child.signalCode === null;
      // Before the server's first line, the signal could hit the programs that set up its container.
      if (isAlive && running.server.log() === "") return;
      if (running.killer === undefined) child.kill("SIGTERM");
      running.killer ??= setTimeout(() => child.kill("SIGKILL"), 1000 * deletionGracePeriodSeconds);
      if (isAlive) return;
      clearTimeout(running.killer);
      this.pods.delete(name);
    }
    await this.#api("DELETE", `pods/${name}`, { gracePeriodSeconds: 0, preconditions: { uid } });
  }

  /** As in the DNS of Kubernetes, a pod has a name while an endpoint of its service is ready. */
  async #publishNames() {
    const { items } = await this.#api("GET", "endpointslices", undefined, "apis/discovery.k8s.io/v1");
    const lines = items.flatMap(({ metadata: { labels }, endpoints }) =>
      (endpoints ?? [])
        .filter(({ hostname, conditions }) => hostname !== undefined && conditions.ready)
        .map(
          ({ hostname, addresses }) =>
            `${addresses[0]} ${hostname}.${labels["kubernetes.io/service-name"]}.${this.#namespace}.svc\n`,
        ),
    );
    // The API server gives each Service the family IPv4, so a pod with only IPv6 is in no slice.
    for (const { address, host } of this.pods.values())
      if (address.includes(":")) lines.push(`${address} ${host}.${this.#namespace}.svc\n`);
    writeFileSync(this.#hosts, lines.sort().join("").padEnd(hostsBytes, "\n"), { flag: "r+" });
  }
}
