import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Prng } from "../../src/env/prng.ts";
import type { Cluster } from "../support/processes/cluster.ts";
import { atEnd } from "../support/processes/processes.ts";
import { addAdministrator } from "./cluster-security.ts";
import { FrameProxy, type Weather } from "./proxy.ts";

/** A proxy for each pair of servers and each direction. It carries the connections that one server opens to the other. */
export class Proxies {
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  readonly #weather: Weather | undefined;
  /** The proxies as `rows[from]![to]`. There is none from a server to itself. */
  readonly rows: (FrameProxy | undefined)[][] = [];

  /** Makes the proxies of all present servers. The servers use them after their next start. */
  constructor(cluster: Cluster, prng: Prng, weather?: Weather) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#weather = weather;
    this.extend();
    atEnd(() => {
      for (const proxy of this.all) proxy.close();
    });
  }

  get all(): FrameProxy[] {
    return this.rows.flat().filter((proxy) => proxy !== undefined);
  }

  /** Makes the proxies of servers that were added later. */
  extend(): void {
    const { peerPorts: ports, servers, tls } = this.#cluster;
    for (const from of ports.keys()) {
      this.rows[from] ??= [];
      const row = this.rows[from];
      for (const [to, port] of ports.entries())
        if (to >= row.length)
          row.push(to === from ? undefined : new FrameProxy(port, this.#prng.fork(), this.#weather, tls));
      const path = this.#routesPath(from);
      const routes = row.flatMap((proxy, to) => (proxy === undefined ? [] : [[ports[to]!, proxy.port]]));
      // The rename is atomic, so a server reads either the old routes or the new ones.
      writeFileSync(`${path}.new`, JSON.stringify(Object.fromEntries(routes)));
      renameSync(`${path}.new`, path);
      servers[from]!.environment = { KVRAFT_TEST_ROUTES: path };
    }
  }

  /** Separates a server from the others in both directions, or connects it again. Clients can always reach it. */
  setCut(node: number, isCut: boolean): void {
    const weather = isCut ? { lossPercent: 100, delayPercent: 0, delayMsMin: 0, delayMsMax: 0 } : undefined;
    for (const [from, row] of this.rows.entries())
      for (const [to, proxy] of row.entries())
        if (proxy !== undefined && (from === node || to === node)) proxy.weather = weather;
  }

  #routesPath(from: number): string {
    return join(this.#cluster.directory, `routes${from + 1}.json`);
  }
}

/**
 * Starts a cluster with proxies between its nodes, and waits for a leader. Calls `prepare` before the start of each
 * node.
 */
export async function startProxied(
  cluster: Cluster,
  prng: Prng,
  weather?: Weather,
  prepare: (index: number) => void = () => {},
): Promise<Proxies> {
  const proxies = new Proxies(cluster, prng, weather);
  for (const [index, server] of cluster.servers.entries()) {
    prepare(index);
    server.start();
  }
  if (cluster.key !== undefined) await addAdministrator(cluster);
  await cluster.awaitLeader();
  return proxies;
}
