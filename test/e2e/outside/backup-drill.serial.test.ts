// Goal: three servers that write encrypted to S3 beside a running copy of themselves come back with their own data.
import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { awaitSaved } from "../backups/saved.ts";
import { background, outputOf } from "./programs.ts";
import { startSeaweedFs } from "./seaweedfs.ts";

afterAll(cleanUp);

/**
 * Runs copies of the stopped servers' directories at the same addresses, in a network that reaches only the store. It gets
 * writes until it is ended.
 */
function startCopy(cluster, store) {
  const directory = temporaryDirectory();
  const [socket, { port }] = [`${directory}/store.sock`, new URL(store.endpoint)];
  const relay = (from, to) => `
    const net = require("node:net");
    net.createServer((near) => {
      const far = net.connect(${JSON.stringify(to)});
      for (const each of [near, far]) each.on("error", () => [near, far].map((end) => end.destroy()));
      near.pipe(far).pipe(near);
    }).listen(${JSON.stringify(from)});`;
  const address = { host: "127.0.0.1", port: Number(port) };
  writeFileSync(`${directory}/outer.cjs`, relay({ path: socket }, address));
  writeFileSync(`${directory}/inner.cjs`, relay(address, { path: socket }));
  const starts = cluster.servers.map(({ configPath }, index) => {
    cpSync(cluster.dataDir(index), `${directory}/${index}`, { recursive: true });
    return `KVRAFT_DATADIR=${directory}/${index} ${binary} server ${configPath} &`;
  });
  const script = `ip link set lo up; hostname staging; ${process.execPath} ${directory}/inner.cjs &
    ${starts.join("\n")}
    for n in $(seq 3000); do ${binary} -e ${cluster.endpoints} put who staging > /dev/null; sleep 0.2; done`;
  const inNamespaces = ["unshare", "-rnup", "--fork", "--kill-child", "sh", "-c", script];
  const [outer, inner] = [[process.execPath, `${directory}/outer.cjs`], inNamespaces].map((command) =>
    background(command, { env: { PATH: process.env["PATH"], ...store.environment } }),
  );
  return { log: inner.log, [Symbol.asyncDispose]: () => inner.kill().then(outer.kill) };
}

test("after a drill beside production and the loss of all machines, the printed command restores production", async () => {
  await using store = await startSeaweedFs();
  const [directory, env, age] = [temporaryDirectory(), store.environment, await installDebianPackages("age")];
  const inAge = (...command) => outputOf(command, { env: age.environment });
  const [keyFile, to] = [`${directory}/backup.key`, `s3://${store.bucket}/prod`];
  await inAge(`${age.root}/usr/bin/age-keygen`, "-o", keyFile);
  const backup = { to, keyFile, every: "4s", keep: 3, continuous: "200ms", testEvery: "4s" };
  await using cluster = new Cluster({ backup });
  const startAll = () => cluster.servers.map((server) => Object.assign(server, { environment: env }).start());
  startAll();
  const client = cluster.client({ timeoutMs: 60_000 });
  const secret = crypto.randomUUID();
  await client.put(`secret/${secret}`, randomBytes(1_000_000));
  await awaitSaved(client, await client.put("who", "production"));
  for (const index of [0, 1, 2]) await cluster.stop(index);
  await using copy = startCopy(cluster, store);
  startAll();

  const logs = () => cluster.servers.map(({ log }) => log).join("") + copy.log();
  const madeSinceFork = (log) => log.match(/made the backup \S+-i/g)?.length ?? 0;
  let writes = 0;
  const haveRotated = async () => {
    await client.put("who", `production ${++writes}`);
    await Bun.sleep(300);
    return madeSinceFork(copy.log()) > 4 && madeSinceFork(logs()) - madeSinceFork(copy.log()) > 4;
  };
  await until("both sides have rotated their backups", haveRotated, 300_000, logs);
  await awaitSaved(client, await client.put("last", secret));
  const tested = async () => {
    const { stdout } = await cluster.cli(["status"]);
    return stdout.includes("restore test: passed") && stdout;
  };
  const status = await until("a restore test has passed", tested, 300_000, logs);
  expect(status).toMatch(/encrypted\).*restore test: passed.*the backups forked/s);
  const own = /-i\w+/.exec((await client.status()).find((node) => node.backup.saver).backup.last)[0];
  for (const index of [0, 1, 2]) {
    await cluster.kill9(index);
    rmSync(cluster.dataDir(index), { recursive: true });
  }

  const names = (await store.client.list({ prefix: "prod/" })).contents
    .map(({ key }) => key)
    .filter((key) => key.includes(own));
  expect(names.filter((name) => name.endsWith(".kvraft")).length).toBeWithin(3, 6);
  for (const name of names) {
    const bytes = Buffer.from(await store.client.file(name).bytes());
    expect(bytes.includes(secret)).toBe(false);
    writeFileSync(`${directory}/stored`, bytes);
    await inAge(
      `${age.root}/usr/bin/age`,
      "-d",
      "-i",
      keyFile,
      "-o",
      `${directory}/plain`,
      `${directory}/stored`,
    );
    const start = await Bun.file(`${directory}/plain`).slice(0, 4).text();
    expect(start).toBe(name.endsWith("log") ? "KVLG" : "SQLi");
    if (!name.endsWith("log"))
      expect((await kvraft(["snapshot", "inspect", `${directory}/plain`])).code).toBe(0);
  }

  for (const { configPath } of cluster.servers) {
    const asked = await kvraft(["snapshot", "restore", to, configPath, "--to", "latest"], { env });
    expect([asked.code, asked.stderr]).toEqual([2, expect.stringContaining("saved by staging (")]);
    const [command] = asked.stderr.match(/(?<= {4}kvraft ).*/g).filter((each) => each.includes(own));
    await outputOf(["sh", "-c", `${binary} ${command}`], { env });
  }
  startAll();
  const restored = cluster.client({ timeoutMs: 60_000 });
  expect([await restored.get("who"), await restored.get("last")]).toEqual([`production ${writes}`, secret]);
}, 900_000);
