/** Clusters of three members that encrypt all traffic, and whose clients log in. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { background, goProgram } from "../../e2e/outside/programs.ts";
import { TestCa } from "../../support/certificates.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { outputOf } from "../everyday/stores.ts";

/** `urls` serve etcd's API. `ca` is the path of the CA's certificate. */
export interface SecureCluster {
  readonly urls: readonly string[];
  readonly pids: readonly number[];
  readonly ca: string;
  readonly user: string;
  readonly password: string;
  /** Kills all members, and starts them again. `pids` is then out of date. */
  restart(): Promise<void>;
}

function restartOf(members, start): () => Promise<void> {
  return async () => {
    for (const { child } of members) child.kill("SIGKILL");
    await Promise.all(members.map(({ child }) => child.exited));
    start();
  };
}

export async function startSecureEtcd(): Promise<SecureCluster> {
  const [program, etcdctl, directory] = [
    await goProgram("etcd"),
    await goProgram("etcdctl"),
    temporaryDirectory(),
  ];
  const { ca, cert, key } = await (await TestCa.make(directory)).server(["127.0.0.1", "localhost"]);
  const all = freePorts(6).map((port) => `https://127.0.0.1:${port}`);
  const [urls, peerUrls] = [all.slice(0, 3), all.slice(3)];
  const start = () =>
    urls.map((url, at) =>
      background([
        ...[
          program,
          `--name=${at}`,
          `--data-dir=${join(directory, `etcd-${at}`)}`,
          "--quota-backend-bytes=8000000000",
        ],
        ...[
          `--listen-client-urls=${url}`,
          `--advertise-client-urls=${url}`,
          `--cert-file=${cert}`,
          `--key-file=${key}`,
        ],
        ...[`--listen-peer-urls=${peerUrls[at]}`, `--initial-advertise-peer-urls=${peerUrls[at]}`],
        ...[
          `--peer-cert-file=${cert}`,
          `--peer-key-file=${key}`,
          `--peer-trusted-ca-file=${ca}`,
          "--peer-client-cert-auth",
        ],
        `--initial-cluster=${peerUrls.map((peer, index) => `${index}=${peer}`)}`,
      ]),
    );
  const members = start();
  const tls = { ca: readFileSync(ca, "utf8") };
  const isHealthy = async () => (await fetch(`${urls[0]}/health`, { tls }).catch(() => undefined))?.ok;
  await until("etcd is healthy", isHealthy, 60_000, members[0].log);
  const password = crypto.randomUUID();
  for (const command of [`user add root:${password}`, "user grant-role root root", "auth enable"])
    outputOf([etcdctl, "--cacert", ca, "--endpoints", urls[0], ...command.split(" ")]);
  return {
    urls,
    pids: members.map(({ child }) => child.pid),
    ca,
    user: "root",
    password,
    restart: restartOf(members, start),
  };
}

/** `url` is for the library, and `mainUrls` name the main ports. `httpUrls` are on loopback, where HTTP needs a login but has no TLS. */
export function startSecureKvraft(
  program: string,
): SecureCluster & { url: string; mainUrls: string[]; httpUrls: string[] } {
  const [cwd, all] = [temporaryDirectory(), freePorts(9).map((port) => `127.0.0.1:${port}`)];
  const [servers, etcd, http] = [all.slice(0, 3), all.slice(3, 6), all.slice(6)];
  outputOf([program, "cert", "key", "--dir", cwd]);
  const start = () =>
    servers.map((_, me) => {
      const config = {
        me,
        servers,
        etcd: etcd[me],
        http: http[me],
        secure: true,
        clusterKey: join(cwd, "cluster.key"),
      };
      writeFileSync(join(cwd, `${me}.yml`), JSON.stringify(config));
      return background([program, "server", `${me}.yml`], { cwd });
    });
  const members = start();
  const [pids, restart] = [members.map(({ child }) => child.pid), restartOf(members, start)];
  const administer = (...words) =>
    outputOf([program, "-c", join(cwd, "0.yml"), "--timeout", "15s", ...words]).trim();
  const url = administer("user", "add", "app", "--url");
  administer("user", "grant", "app", "admin");
  const ca = join(cwd, "ca.crt");
  writeFileSync(ca, administer("cert", "export"));
  const password = /:([^:@]+)@/.exec(url)[1];
  const [urls, httpUrls] = [etcd.map((each) => `https://${each}`), http.map((each) => `http://${each}`)];
  const mainUrls = servers.map((each) => `https://${each}`);
  return { urls, pids, ca, user: "app", password, url, mainUrls, httpUrls, restart };
}

/** Logs in at etcd's JSON gateway. Resolves with a function that calls a method there, and with the leader's index. */
export async function logInAtGateway({ urls, ca, user, password }: SecureCluster) {
  const [tls, headers] = [{ ca: readFileSync(ca, "utf8") }, {}];
  const call = async (at: number, method: string, body = {}) => {
    const request = {
      method: "POST",
      body: JSON.stringify(body),
      headers,
      tls,
      signal: AbortSignal.timeout(20_000),
    };
    const response = await fetch(`${urls[at]}/v3/${method}`, request);
    if (!response.ok) throw new Error(`${method} has failed: ${await response.text()}`);
    return response.json();
  };
  const logIn = () => call(0, "auth/authenticate", { name: user, password }).catch(() => undefined);
  headers["Authorization"] = (await until("a login", logIn, 60_000)).token;
  const all = await Promise.all(urls.map((_, at) => call(at, "maintenance/status")));
  return { call, leader: all.findIndex(({ header, leader }) => leader === header.member_id) };
}
