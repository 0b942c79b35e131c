import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Address } from "../../../src/address/address.ts";
import type { ServerConfig } from "../../../src/config/config.ts";
import { defaultHistory, defaultLimits, defaultTimings } from "../../../src/config/defaults.ts";
import { type KVServer, startKVServer } from "../../../src/server/kv-server.ts";
import { freePorts } from "../../support/processes/ports.ts";

/** Three real servers that run in this process, on real sockets and disks. */
export class RealCluster {
  readonly directory = mkdtempSync(join(tmpdir(), "kvraft-cluster-"));
  readonly addresses: readonly Address[] = [0, 1, 2].map(() => ({ host: "127.0.0.1", port: freePort() }));
  readonly servers = new Map<number, KVServer>();

  configOf(me: number): ServerConfig {
    return {
      me,
      servers: this.addresses,
      dataDir: join(this.directory, `n${me}`),
      timings: defaultTimings,
      limits: defaultLimits,
      history: defaultHistory,
      logLevel: "info",
    };
  }

  async start(me: number): Promise<void> {
    this.servers.set(me, await startKVServer(this.configOf(me)));
  }

  async startAll(): Promise<void> {
    await Promise.all([0, 1, 2].map((me) => this.start(me)));
    await this.leader();
  }

  async stop(me: number): Promise<void> {
    await this.servers.get(me)!.stop();
    this.servers.delete(me);
  }

  async leader(): Promise<number> {
    for (;;) {
      for (const [me, server] of this.servers) if (server.isLeader) return me;
      await Bun.sleep(5);
    }
  }

  /** Stops all servers and deletes their data. */
  async end(): Promise<void> {
    await Promise.all([...this.servers.values()].map((server) => server.stop()));
    rmSync(this.directory, { recursive: true });
  }
}

export function freePort(): number {
  return freePorts(1)[0]!;
}
