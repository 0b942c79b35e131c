const leases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
const pods = "/api/v1/namespaces/default/pods";
/** Further requests wait here, as they would in their clients. */
const callersMax = 64;

const microTime = () => new Date().toISOString().replace("Z", "000Z");

function podOf(at) {
  const env = Array.from({ length: 10 }, (_, each) => ({ name: `SETTING_${each}`, value: `${at}-${each}` }));
  const container = {
    name: "app",
    image: "registry.example.org/app:1",
    env,
    ports: [{ containerPort: 8080 }],
    resources: { requests: { cpu: "100m", memory: "128Mi" } },
    readinessProbe: { httpGet: { path: "/ready", port: 8080 } },
  };
  const metadata = { name: `pod-${at}`, labels: { app: `app-${at % 50}` } };
  return { metadata, spec: { nodeName: `node-${at}`, containers: [container] } };
}

/**
 * What a cluster asks of its API server. Each node renews its lease every 10 s. For each 500 nodes, one pod is created in a
 * second and two report a new status. Every 5 s, the leases or the pods are listed in pages of 500.
 */
export class KubernetesLoad {
  readonly #kube;
  readonly #nodes: number;
  /** The objects that no request is changing, with the longest unchanged first. */
  readonly #leases = [];
  readonly #pods = [];
  #podCount = 0;
  #listCount = 0;

  constructor(kube, nodes: number) {
    this.#kube = kube;
    this.#nodes = nodes;
  }

  /** Creates the leases, and a pod for each fifth node. */
  async prepare() {
    const addLease = async (name) => {
      const spec = { holderIdentity: name, leaseDurationSeconds: 40, renewTime: microTime() };
      this.#leases.push(await this.#send("POST", leases, { metadata: { name }, spec }));
    };
    let next = 0;
    const create = async () => {
      for (let at = next++; at < Math.max(this.#nodes, 5 * callersMax); at = next++) {
        if (at < this.#nodes) await addLease(`node-${at}`);
        if (at % 5 === 0) await this.#addPod();
      }
    };
    await Promise.all(Array.from({ length: 16 }, create));
  }

  /** Returns the latencies. Throws if a request fails. */
  async run(seconds: number) {
    const [writesMs, pagesMs] = [[], []];
    const timed = (write) => async (dueMs) => {
      await write();
      writesMs.push(performance.now() - dueMs);
    };
    const kinds = [
      [this.#nodes / 10, timed(() => this.#renew())],
      [this.#nodes / 500, timed(() => this.#addPod())],
      [this.#nodes / 250, timed(() => this.#updatePod())],
      [1 / 5, () => this.#list(pagesMs)],
    ];
    const beganMs = performance.now();
    const plan = kinds
      .flatMap(([rate, send]) =>
        Array.from({ length: Math.ceil(rate * seconds) }, (_, at) => [
          beganMs + (1000 * (at + 0.5)) / rate,
          send,
        ]),
      )
      .sort(([one], [other]) => one - other);
    const running = new Set();
    for (const [dueMs, send] of plan) {
      if (dueMs > performance.now()) await Bun.sleep(dueMs - performance.now());
      if (running.size >= Math.min(callersMax, this.#nodes)) await Promise.race(running);
      const request = send(dueMs).then(() => running.delete(request));
      running.add(request);
    }
    await Promise.all(running);
    return { writesMs, pagesMs };
  }

  async #send(method, path, body = undefined) {
    const response = await this.#kube.request(method, path, body);
    if (!response.ok) throw new Error(`${method} ${path} has failed: ${await response.text()}`);
    return response.json();
  }

  async #renew() {
    const lease = this.#leases.shift();
    lease.spec.renewTime = microTime();
    this.#leases.push(await this.#send("PUT", `${leases}/${lease.metadata.name}`, lease));
  }

  async #addPod() {
    this.#pods.push(await this.#send("POST", pods, podOf(this.#podCount++)));
  }

  async #updatePod() {
    const pod = this.#pods.shift();
    const status = pod.status.conditions?.[0].status === "True" ? "False" : "True";
    const conditions = [{ type: "Ready", status, lastTransitionTime: new Date().toISOString() }];
    const changed = { ...pod, status: { ...pod.status, phase: "Running", conditions } };
    this.#pods.push(await this.#send("PUT", `${pods}/${pod.metadata.name}/status`, changed));
  }

  async #list(pagesMs) {
    const path = this.#listCount++ % 2 === 0 ? leases : pods;
    for (let next = ""; next !== undefined;) {
      const beganMs = performance.now();
      next = (await this.#send("GET", `${path}?limit=500&continue=${next}`)).metadata.continue;
      pagesMs.push(performance.now() - beganMs);
    }
  }
}
