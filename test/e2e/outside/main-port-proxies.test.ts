// Goal: one URL serves etcdctl, curl and Python through real proxies, which pass TLS through or end it.
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../../support/certificates.ts";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installPythonPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import { pythonSource } from "../contract/drivers.ts";
import { patiently, started } from "../security/main-port-cluster.ts";
import { proxies } from "./main-port-proxies.ts";
import { background, goProgram, outputOf, run } from "./programs.ts";

afterAll(cleanUp);

const etcdctl = [await goProgram("etcdctl"), "--dial-timeout=60s", "--command-timeout=60s"];
const python = `${await installPythonPackages("httptools==0.9.0")}/python`;
const cluster = await started();
const direct = (
  await cluster.cli(["user", "add", "shop", "--prefix", "shop/", "--url", patiently])
).stdout.trim();
const clusterCa = join(temporaryDirectory(), "cluster.crt");
await outputOf([binary, "env", "--write-ca", clusterCa], { env: { KVRAFT_URL: direct } });
const own = await (await TestCa.make(temporaryDirectory())).server();

const cases = Object.keys(proxies).flatMap((name) => [
  [name, "passes TLS through"],
  [name, "ends TLS"],
]);

describe.each(cases)("%s %s", (name, mode) => {
  const listen = `127.0.0.1:${freePorts(1)[0]}`;
  const prefix = `shop/${name}-${mode.split(" ")[0]}`;
  let proxy;
  let env;
  const curl = (path: string, ...flags: string[]) => [
    ...[
      "curl",
      "-sS",
      "--noproxy",
      "*",
      "--cacert",
      env.ETCDCTL_CACERT,
      "-u",
      `shop:${env.ETCDCTL_PASSWORD}`,
    ],
    ...flags,
    `https://${listen}${path}`,
  ];
  const shows = (program, text: string) =>
    until(text, () => program.log().includes(text), hangMs, program.log);

  beforeAll(async () => {
    const tls = mode === "ends TLS" ? { ...own, clusterCa } : undefined;
    const { command, env: variables } = await proxies[name]({ listen, member: cluster.address(0), tls });
    proxy = background(command, { env: variables });
    const url = new URL(direct);
    url.host = listen;
    if (tls) url.search = `ca=${new X509Certificate(readFileSync(own.ca)).raw.toString("base64url")}`;
    env = { KVRAFT_URL: url.href, PYTHONPATH: pythonSource };
    const ca = join(temporaryDirectory(), "ca.crt");
    Object.assign(env, JSON.parse(await outputOf([binary, "env", "--write-ca", ca, "-o", "json"], { env })));
    if (name === "HAProxy") await shows(proxy, "succeeded");
    await until(
      "the proxy works",
      async () => (await run(curl("/readyz"))).stdout === "ok\n",
      hangMs,
      proxy.log,
    );
  });
  afterAll(() => proxy.kill());

  test("etcdctl watches, and writes under a lock", async () => {
    await using watch = background([...etcdctl, "watch", "--rev=1", `${prefix}/go`], { env });
    await outputOf(
      [...etcdctl, "lock", `${prefix}/lock`, "--", ...etcdctl, "put", `${prefix}/go`, "locked"],
      { env },
    );
    await shows(watch, "locked");
  });

  test.each([
    ["--http2", "2"],
    ["--http1.1", "1.1"],
  ])("curl %s watches, and writes under a lock", async (flag, version) => {
    const key = `${prefix}/curl${version}`;
    const ask = (method: string, path: string, ...flags: string[]) =>
      outputOf(curl(path, flag, "--fail-with-body", "-X", method, ...flags));
    await using watch = background(curl(`/v1/watch?key=${key}`, flag, "-N"));
    await shows(watch, "progress");
    const { id } = JSON.parse(await ask("POST", "/v1/leases?ttl=5m"));
    expect(await ask("POST", `/v1/locks/${prefix}/lock?lease=${id}&wait=1m`)).toContain("fence");
    const value = join(temporaryDirectory(), "value");
    writeFileSync(value, `${"x".repeat(500_000)}locked`);
    const put = await ask(
      "PUT",
      `/v1/kv/${key}`,
      "--data-binary",
      `@${value}`,
      "-w",
      "%{http_code} %{http_version}",
    );
    expect(put).toEndWith(`201 ${version}`);
    await ask("DELETE", `/v1/locks/${prefix}/lock?lease=${id}`);
    await shows(watch, "locked");
  });

  test("Python watches, and writes under a lock", async () => {
    const program = `import kvraft
with kvraft.connect(timeout=60) as db:
    with db.watch(prefix="${prefix}/python", after=db.put("${prefix}/start", "")) as events, db.lock("${prefix}/lock"):
        db.put("${prefix}/python", "locked")
        print(next(iter(events)).record.value.decode())`;
    expect(await outputOf([python, "-Bc", program], { env })).toBe("locked\n");
    expect(proxy.log()).not.toContain("DOWN");
  });
});

test("with the manual's settings, HAProxy gets the probes of a member that is not ready", async () => {
  await using forming = new Cluster({ key: cluster.key, nodes: 3 });
  forming.servers[0].start();
  await until("the port is open", () => forming.logOf(0).includes("on the main port"));
  const listen = `127.0.0.1:${freePorts(1)[0]}`;
  const plan = { listen, member: forming.address(0), tls: { ...own, clusterCa }, checkAlpn: "http/1.1" };
  const { command, env } = await proxies.HAProxy(plan);
  await using proxy = background(command, { env });
  await until("the check passes", () => proxy.log().includes("succeeded"), hangMs, proxy.log);
  const curl = ["curl", "-sS", "--noproxy", "*", "--cacert", own.ca, `https://${listen}/livez`];
  expect(await outputOf(curl)).toBe("ok\n");
});
