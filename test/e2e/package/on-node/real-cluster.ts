// Takes the place of test/unit/client/real-cluster.ts on Node.js, where a server must be a process of the binary.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { clientEndsOf, makeKVClient } from "../../../../src/client/kv-client.ts";

const ports = process.env["FREE_PORTS"]!.split(",").map(Number);

export function freePort(): number {
  return ports.pop()!;
}

export class RealCluster {
  readonly directory = mkdtempSync(join(process.cwd(), "cluster-"));
  readonly addresses = [0, 1, 2].map(() => ({ host: "127.0.0.1", port: freePort() }));
  readonly servers = new Map<number, ChildProcess>();

  async start(me: number): Promise<void> {
    const servers = this.addresses.map(({ host, port }) => ({ ip: host, port }));
    const path = join(this.directory, `n${me}.yml`);
    writeFileSync(path, JSON.stringify({ me, servers, dataDir: join(this.directory, `n${me}`) }));
    const server = spawn(process.env["SERVER_BINARY"]!, ["server", "--exit-with-stdin", path]);
    this.servers.set(me, server);
    await new Promise<void>((resolve, reject) => {
      let log = "";
      server.stderr.on("data", (text) => {
        log += text;
        if (log.includes("listens")) resolve();
      });
      server.on("close", () => reject(new Error(log)));
    });
  }

  async startAll(): Promise<void> {
    await Promise.all([0, 1, 2].map((me) => this.start(me)));
    await this.leader();
  }

  async stop(me: number): Promise<void> {
    const server = this.servers.get(me)!;
    this.servers.delete(me);
    server.kill("SIGKILL");
    await once(server, "exit");
  }

  async leader(): Promise<number> {
    await using client = makeKVClient(clientEndsOf(this.addresses), { timeoutMs: 60_000 });
    for (;;) {
      await client.get("");
      const me = (await client.status()).findIndex(({ role }) => role === "leader");
      if (me >= 0) return me;
    }
  }

  async end(): Promise<void> {
    await Promise.all([...this.servers.keys()].map((me) => this.stop(me)));
  }
}
