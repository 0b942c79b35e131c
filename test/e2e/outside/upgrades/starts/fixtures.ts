/** Usage: bun fixtures.ts PROGRAM DIRECTORY. Lets a release make the data directories that the situations begin with. */
import { cpSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { cleanEnvironment } from "../../../../support/processes/binary.ts";
import { clientPortOf, launch, writeConfig } from "./launch.ts";

const [program, fixtures] = process.argv.slice(2);
const founders = [5001, 5002, 5003];

async function run(port: number, ...words: string[]): Promise<void> {
  const command = [program, ...words, "-e", `127.0.0.1:${port}`, "--timeout=2m"];
  const child = Bun.spawn(command, { env: cleanEnvironment(), stdout: "ignore", stderr: "pipe" });
  if ((await child.exited) !== 0) throw new Error(`${words.join(" ")}: ${await child.stderr.text()}`);
}

function memberOf(cluster: string, port: number, ports: number[], more = {}) {
  mkdirSync(join(fixtures, cluster), { recursive: true });
  return { port, ports, dataDir: join(fixtures, cluster, `${port}`), ...more };
}

async function stop(servers): Promise<void> {
  for (const server of servers) server.kill();
  await Promise.all(servers.map(({ exited }) => exited));
}

/** Starts a cluster, and stops it when `use` is done, and each member has the key that names the cluster. */
async function withCluster(name: string, ports: number[], command: string, use = async () => {}) {
  const servers = ports.map((port) => launch(program, memberOf(name, port, ports, { command })));
  const addresses = ports.map((port) => (command === "etcd" ? clientPortOf(port) : port));
  await run(addresses[0], "put", name, "1");
  await run(addresses[0], "health", "--wait=2m");
  await use();
  await stop(servers);
}

const backup = join(fixtures, "backup.kvraft");
await withCluster("lone", [5001], "server");
await withCluster("etcd", founders, "etcd");
await withCluster("founded", founders, "server", () => run(5001, "snapshot", "save", backup));

for (const port of founders) {
  const config = writeConfig(memberOf("restored", port, founders));
  await run(port, "snapshot", "restore", backup, config);
}

cpSync(join(fixtures, "founded"), join(fixtures, "grown"), { recursive: true });
await withCluster("grown", founders, "server", async () => {
  const joined = launch(program, memberOf("grown", 5004, [5001, 5002, 5004], { flag: "join" }));
  await run(5001, "member", "add", "127.0.0.1:5004");
  await run(5001, "member", "remove", "127.0.0.1:5003");
  await run(5001, "health", "--wait=2m");
  await stop([joined]);
});
cpSync(join(fixtures, "grown/5003"), join(fixtures, "removed/5003"), { recursive: true });
