import { expect } from "bun:test";
import { join } from "node:path";
import { kvraft } from "../../../support/processes/binary.ts";
import { atEnd, temporaryDirectory, track } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { RoutedNetwork } from "../../routed-network.ts";
import { installHelm, renderChart } from "../artifacts.ts";
import type { Kubernetes } from "../kubernetes.ts";
import { outputOf } from "../programs.ts";
import { canContain } from "./container.ts";
import { Kubelet } from "./kubelet.ts";

const machineCount = 8;
let networkCount = 0;

/** Returns undefined if this machine cannot run pods. */
export function makeNetwork(family: 4 | 6 = 4): RoutedNetwork | undefined {
  if (Bun.which("ip") === null || process.getuid?.() !== 0 || !canContain()) return undefined;
  try {
    const name = `kvp${process.pid}-${networkCount++}`;
    const network = new RoutedNetwork(name, 1 + (process.pid % 250), machineCount, family);
    atEnd(() => network.close());
    return network;
  } catch {
    return undefined;
  }
}

/** A namespace with the security level "restricted", for one release of the chart. The release has its name. */
export class Site {
  readonly kubelet: Kubelet;
  /** The name of the StatefulSet. */
  readonly name: string;
  readonly #kube: Kubernetes;
  readonly #namespace: string;
  #writer;
  #reading: Promise<void> | undefined;
  #written = "";

  constructor(kube: Kubernetes, namespace: string, network: RoutedNetwork, images: Record<string, string>) {
    [this.#kube, this.#namespace] = [kube, namespace];
    this.name = namespace === "kvraft" ? namespace : `${namespace}-kvraft`;
    this.kubelet = new Kubelet(kube, namespace, network, machineCount, images);
  }

  async start(): Promise<void> {
    const cwd = temporaryDirectory();
    expect((await kvraft(["cert", "key"], { cwd })).code).toBe(0);
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await this.#kube.create({
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name: this.#namespace, labels },
    });
    await this.kubectl(`create secret generic ${this.name} --from-file=${cwd}/certs/cluster.key`);
    await this.kubelet.start();
  }

  podNames(count: number): string[] {
    return Array.from({ length: count }, (_, at) => `${this.name}-${at}`);
  }

  hostOf(pod: string): string {
    return `${pod}.${this.name === "kvraft" ? "" : `${this.name}-`}members.${this.#namespace}.svc`;
  }

  kubectl(words: string, stdin?: string): Promise<string> {
    return this.#kube.kubectl(`-n ${this.#namespace} ${words}`, stdin);
  }

  async helm(words: string, values?: object): Promise<string> {
    const command = [await installHelm(), `--kubeconfig=${this.#kube.config}`, "-n", this.#namespace];
    return outputOf([...command, ...words.split(" "), ...(values ? ["--values=-"] : [])], {
      stdin: JSON.stringify(values ?? {}),
    }).catch((error) => {
      throw new Error(`${error.message}\nThe last Job: ${this.kubelet.jobLog}`);
    });
  }

  /** Deploys the output of `helm template` as Argo CD does: first the hooks, and the rest only if they succeed. */
  async sync(chart: string, values: object, { isInterrupted = false } = {}): Promise<void> {
    const { all, Job } = await renderChart(values, {
      chart,
      release: this.#namespace,
      namespace: this.#namespace,
    });
    await this.kubectl(`delete job/${Job.metadata.name} --ignore-not-found --wait=false`);
    await this.#kube.create(Job);
    const path = `/apis/batch/v1/namespaces/${this.#namespace}/jobs/${Job.metadata.name}`;
    const status = await this.eventually("the hook has ended", async () => {
      const { status } = await (await this.#kube.request("GET", path)).json();
      return (status.succeeded || status.failed) && status;
    });
    if (status.failed) throw new Error(`The hook has failed: ${this.kubelet.jobLog}`);
    const items = all.filter((object) => object !== Job);
    if (!isInterrupted)
      await this.kubectl("apply -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  }

  /** Runs commands of the manual, with the test's kubectl and Helm. */
  async shell(script: string): Promise<string> {
    const PATH = [this.#kube.command("")[0], await installHelm()].map((path) => join(path, "..")).join(":");
    const env = {
      PATH: `${PATH}:${process.env.PATH}`,
      KUBECONFIG: this.#kube.config,
      HOME: temporaryDirectory(),
    };
    return outputOf(["bash", "-e", "-o", "pipefail", "-c", script], { env });
  }

  /** Runs a command of kvraft that must succeed, by default in the first pod. */
  async command(words: string, pod = `${this.name}-0`): Promise<string> {
    const outcome = await this.kubelet.exec(pod, "kvraft", ...words.split(" "), "--timeout=2m");
    expect(outcome).toMatchObject({ status: 0 });
    return outcome.stdout;
  }

  eventually(what: string, isSo, everyMs = 250) {
    const check = async () => {
      expect(this.kubelet.troubles).toEqual([]);
      return (await isSo()) || Bun.sleep(everyMs);
    };
    return until(what, check, 300_000, () => this.kubelet.logs);
  }

  /** Waits until `count` pods have started, and runs `kvraft form`. */
  async form(count: number): Promise<string> {
    const hasStarted = (name) => this.kubelet.pods.get(name)?.isStarted;
    await this.eventually("all pods have started", () => this.podNames(count).every(hasStarted));
    return this.command("form");
  }

  /** Waits until `count` pods have the newest template, are Ready and are the voters, and writes go on. Returns the members. */
  async settled(count = 3) {
    const { pods } = this.kubelet;
    const path = `/apis/apps/v1/namespaces/${this.#namespace}/statefulsets/${this.name}`;
    await this.eventually("all pods are Ready", async () => {
      const { metadata, status } = await (await this.#kube.request("GET", path)).json();
      const isDone =
        status.observedGeneration === metadata.generation &&
        status.updatedReplicas === count &&
        status.readyReplicas === count;
      return isDone && pods.size === count && this.podNames(count).every((name) => pods.get(name)?.isReady);
    });
    const written = this.acknowledged.length;
    if (this.#writer !== undefined)
      await this.eventually("writes go on", () => this.acknowledged.length > written + 10);
    return this.eventually(`the members are ${count} voters`, async () => {
      const list = JSON.parse(await this.command("member list -o json"));
      const voters = list.members.map(({ name, role }) => `${name} ${role}`).sort();
      const isDone =
        voters.join() ===
        this.podNames(count)
          .map((name) => `${name} voter`)
          .join();
      return isDone && list.leaderId !== "" && list.reserved === undefined && list;
    });
  }

  /** The process id of each pod's server, which changes with any restart. */
  processes(count: number): number[] {
    return this.podNames(count).map((name) => this.kubelet.pods.get(name).server.child.pid);
  }

  get acknowledged(): string[] {
    return this.#written.split("\n").slice(0, -1);
  }

  /** `options` are those of the client. */
  startWriter(options = {}): void {
    const servers = this.podNames(3).map((name) => `${this.hostOf(name)}:5001`);
    const command = [
      process.execPath,
      join(import.meta.dir, "writer.ts"),
      JSON.stringify(options),
      ...servers,
    ];
    const writer = track(
      Bun.spawn([...this.kubelet.beside, ...command], { stdin: "pipe", stderr: "inherit" }),
    );
    this.#writer = writer;
    this.#reading = (async () => {
      for await (const bytes of writer.stdout) this.#written += Buffer.from(bytes);
    })();
  }

  /** Ends the writer, checks that the cluster has exactly the acknowledged keys, and returns these. */
  async stopWriter(): Promise<string[]> {
    await this.#writer.stdin.end();
    expect(await this.#writer.exited).toBe(0);
    await this.#reading;
    this.#writer = undefined;
    const keys = this.acknowledged.sort();
    expect((await this.command("list load/ --keys")).split("\n").slice(0, -1)).toEqual(keys);
    console.log(`${keys.length} writes were acknowledged`);
    return keys;
  }
}
