import { generateKeyPairSync, randomBytes } from "node:crypto";
import { join } from "node:path";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { background, condaPrograms, outputOf, run } from "./programs.ts";

/** A control plane on loopback, without nodes. Its keys outlive its API servers, so it can move to another database. */
export class Kubernetes {
  readonly #directory = temporaryDirectory();
  readonly #port = freePorts(1)[0];
  readonly #token = randomBytes(16).toString("hex");
  readonly config = join(this.#directory, "config");
  #bin;
  #ca;

  static async make() {
    const made = new Kubernetes();
    await made.#prepare();
    return made;
  }

  async #prepare() {
    this.#bin = await condaPrograms("kubernetes-server=1.34", "kubernetes-client=1.34");
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    await Bun.write(
      join(this.#directory, "accounts.key"),
      privateKey.export({ type: "pkcs1", format: "pem" }),
    );
    await Bun.write(join(this.#directory, "tokens.csv"), `${this.#token},admin,1,system:masters\n`);
    const cluster = {
      server: `https://127.0.0.1:${this.#port}`,
      "certificate-authority": "certs/apiserver.crt",
    };
    const config = {
      apiVersion: "v1",
      kind: "Config",
      "current-context": "test",
      contexts: [{ name: "test", context: { cluster: "test", user: "admin" } }],
      users: [{ name: "admin", user: { token: this.#token } }],
      clusters: [{ name: "test", cluster }],
    };
    await Bun.write(this.config, JSON.stringify(config));
  }

  /** `tls` has the files of a client certificate for the database. */
  async startApiServer(urls, tls, ...flags) {
    const server = background(
      [
        join(this.#bin, "kube-apiserver"),
        `--etcd-servers=${urls}`,
        ...(tls === undefined
          ? []
          : [`--etcd-cafile=${tls.ca}`, `--etcd-certfile=${tls.cert}`, `--etcd-keyfile=${tls.key}`]),
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        `--secure-port=${this.#port}`,
        "--endpoint-reconciler-type=none",
        "--cert-dir=certs",
        "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC",
        "--service-cluster-ip-range=10.0.0.0/24",
        `--service-account-issuer=https://127.0.0.1:${this.#port}`,
        "--service-account-key-file=accounts.key",
        "--service-account-signing-key-file=accounts.key",
        ...flags,
      ],
      { cwd: this.#directory },
    );
    const isReady = async () => {
      await Bun.sleep(500);
      return (await this.try("get --raw /readyz")).status === 0;
    };
    await until("the API server is ready", isReady, 180_000, () => server.log().slice(-3000));
    return server;
  }

  startControllerManager(controllers, ...flags) {
    return background([
      join(this.#bin, "kube-controller-manager"),
      `--kubeconfig=${this.config}`,
      "--secure-port=0",
      `--controllers=${controllers}`,
      ...flags,
    ]);
  }

  /** The command of kubectl with these words. */
  command(words) {
    const cache = `--cache-dir=${join(this.#directory, "cache")}`;
    return [join(this.#bin, "kubectl"), `--kubeconfig=${this.config}`, cache, ...words.split(" ")];
  }

  kubectl(words, stdin) {
    return outputOf(this.command(words), { stdin });
  }

  try(words, stdin) {
    return run(this.command(words), { stdin });
  }

  create(...items) {
    return this.kubectl("create -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  }

  /** Sends one request without the cost of starting kubectl. */
  async request(method, path, body) {
    this.#ca ??= await Bun.file(join(this.#directory, "certs/apiserver.crt")).text();
    const headers = { Authorization: `Bearer ${this.#token}`, "Content-Type": "application/json" };
    return fetch(`https://127.0.0.1:${this.#port}${path}`, {
      method,
      headers,
      body: body && JSON.stringify(body),
      tls: { ca: this.#ca },
    });
  }
}

export function configMap(name, data = {}) {
  return { apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data };
}

export const thingDefinition = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "things.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { plural: "things", kind: "Thing" },
    versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }],
  },
};
