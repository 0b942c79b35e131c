/** A source and its standby, as processes of the binary. */

import { expect } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { clusterRoleOf } from "../../../src/api/cluster-role.ts";
import type { StandbyStatus } from "../../../src/api/status.ts";
import { Prng } from "../../../src/env/prng.ts";
import { frameKind } from "../../../src/rpc/frame.ts";
import { method } from "../../../src/rpc/method.ts";
import { minClusterLevel } from "../../../src/wire/feature-level.ts";
import { Cluster, type ClusterOptions } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { hangMs } from "../../support/wait.ts";
import { FrameProxy, type Weather } from "../proxy.ts";

export const says = (code: number, pattern: string | RegExp) => ({
  code,
  stderr: expect.stringMatching(pattern),
});
export const prints = (code: number, pattern: string | RegExp) => ({
  code,
  stdout: expect.stringMatching(pattern),
});
export const patient = { timeoutMs: hangMs };

/** Adds variables for the next start of each server. */
export function setVariables(cluster: Cluster, variables: Record<string, string>): void {
  for (const server of cluster.servers) server.environment = { ...server.environment, ...variables };
}

export function nameSource(standby: Cluster, source: Cluster): void {
  setVariables(standby, { KVRAFT_STANDBY_OF: `kvraft://${source.endpoints}` });
}

/** Gives the first server an HTTP port at its next start, and returns its URL. */
export function withHttp({ servers: [server] }: Cluster): string {
  const listen = `127.0.0.1:${freePorts(1)[0]}`;
  server.environment = { ...server.environment, KVRAFT_HTTP_LISTEN: listen };
  return `http://${listen}`;
}

export async function metricOf(url: string, name: string): Promise<number | undefined> {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split("\n");
  const line = lines.find((each) => each.startsWith(`kvraft_${name} `));
  return line === undefined ? undefined : Number(line.split(" ").at(-1));
}

export function startAll(cluster: Cluster): void {
  for (const server of cluster.servers) if (!server.isRunning) server.start();
}

export async function killAll(cluster: Cluster): Promise<void> {
  await Promise.all(cluster.servers.map((server) => server.kill9()));
}

export async function restartAll(cluster: Cluster): Promise<void> {
  await killAll(cluster);
  startAll(cluster);
}

export async function wipe(cluster: Cluster): Promise<void> {
  await killAll(cluster);
  for (const index of cluster.ports.keys()) rmSync(cluster.dataDir(index), { recursive: true });
}

/** Waits until the cluster has a leader, and its role fits. */
export async function awaitRole(
  cluster: Cluster,
  what: string,
  holds: (status: StandbyStatus) => boolean,
  timeoutMs = hangMs,
): Promise<StandbyStatus> {
  const fits = (nodes) => nodes.some(({ role }) => role === "leader") && holds(clusterRoleOf(nodes) ?? {});
  const seen = (nodes) =>
    JSON.stringify(nodes) + cluster.servers.map(({ log }) => log.slice(-1500)).join("\n--\n");
  return clusterRoleOf(await cluster.awaitStatus(what, fits, timeoutMs, seen))!;
}

export function awaitTrouble(cluster: Cluster, kind: string): Promise<string> {
  return awaitRole(cluster, kind, ({ trouble }) => trouble?.kind === kind).then(
    ({ trouble }) => trouble!.text,
  );
}

/** Waits until the standby has all that its source had at the call, and until all its servers are voters. */
export async function awaitFollowing(standby: Cluster, timeoutMs = hangMs): Promise<void> {
  const beganMs = performance.now();
  const isCurrent = ({ role, lagMs, trouble }) =>
    role === "following" && !trouble && lagMs < performance.now() - beganMs;
  await awaitRole(standby, "a standby that is up to date", isCurrent, timeoutMs);
  const isComplete = ({ role, followers = [], reserved }) =>
    role === "leader" &&
    !reserved &&
    followers.filter((each) => each.role !== "learner").length === standby.ports.length - 1;
  await standby.awaitStatus("all voters", (nodes) => nodes.some(isComplete), timeoutMs);
}

/** All records, without what depends on the moment. It does not rely on `standby verify`. */
export async function recordsOf(client, options = {}) {
  const records = await Array.fromAsync(client.scan(options));
  return records.map(({ keyText, valueText, created, modified, count, lease, expires }) => ({
    keyText,
    valueText,
    created,
    modified,
    count,
    lease,
    expires,
  }));
}

/** The way from the servers of one cluster to those of another. Make it before the first ones start. */
export class Link {
  readonly #proxies: FrameProxy[];

  constructor(from: Cluster, to: Cluster, weather?: Weather) {
    this.#proxies = to.ports.map((port) => new FrameProxy(port, new Prng(1), weather));
    const path = join(from.directory, "routes.json");
    writeFileSync(
      path,
      JSON.stringify(Object.fromEntries(to.ports.map((port, at) => [port, this.#proxies[at].port]))),
    );
    setVariables(from, { KVRAFT_TEST_ROUTES: path });
  }

  /** A cut link is silent: it keeps its connections, and passes nothing on. */
  set isCut(isCut: boolean) {
    for (const proxy of this.#proxies) Object.assign(proxy, { isFrozen: isCut, onFrame: undefined });
  }

  /** The source gets the next fence, and the standby does not hear of that. Of its method, only this request has an address. */
  cutAtFence(standbyAddress: string): void {
    for (const proxy of this.#proxies)
      proxy.onFrame = (frame) => {
        if (frame[8] === frameKind.request && frame[9] === method.standby && frame.includes(standbyAddress))
          this.isCut = true;
      };
  }

  [Symbol.dispose](): void {
    for (const proxy of this.#proxies) proxy.close();
  }
}

/** Two clusters of one server, unless the options say otherwise. Nothing runs until `start`. */
export class Sites {
  readonly source: Cluster;
  readonly standby: Cluster;

  constructor(source: ClusterOptions = {}, standby: ClusterOptions = source) {
    this.source = new Cluster({ nodes: 1, ...source });
    this.standby = new Cluster({ nodes: 1, ...standby });
    nameSource(this.standby, this.source);
  }

  /** `fill` writes what the seed will have. Returns a client of each cluster. */
  async start(fill = (client): Promise<unknown> => client.put("seeded", "1")) {
    startAll(this.source);
    const [atSource, atStandby] = [this.source.client(patient), this.standby.client(patient)];
    await this.source.awaitStatus("its level", (nodes) =>
      nodes.every(({ level }) => level >= minClusterLevel),
    );
    await fill(atSource);
    startAll(this.standby);
    await awaitFollowing(this.standby);
    return { atSource, atStandby };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.source[Symbol.asyncDispose](), this.standby[Symbol.asyncDispose]()]);
  }
}

/** Starts two sites that name each other, with a link that can be cut. The primary counts as having kept running. */
export async function startPair(
  programs: { source?: string; standby?: string } = {},
  options: ClusterOptions = {},
) {
  const sites = new Sites(options);
  const { source, standby } = sites;
  for (const [site, program] of Object.entries(programs)) sites[site].servers[0].binary = program;
  const links = [new Link(standby, source), new Link(source, standby)];
  const clients = await sites.start();
  await Promise.all([killAll(source), killAll(standby)]);
  nameSource(source, standby);
  startAll(source);
  // Once the source has had an answer after its start, it counts as having kept running.
  await source.awaitStatus("no answer", ([{ warnings }]) => /does not answer/.test(`${warnings}`));
  startAll(standby);
  await source.awaitStatus("an answer", ([{ reachable, warnings }]) => reachable && !warnings);
  return {
    ...{ source, standby, ...clients },
    set isCut(isCut: boolean) {
      for (const link of links) link.isCut = isCut;
    },
    async [Symbol.asyncDispose](): Promise<void> {
      for (const link of links) link[Symbol.dispose]();
      await sites[Symbol.asyncDispose]();
    },
  };
}

/** Runs `standby promote --force` while the link is cut. */
export async function promoteBehindCut(pair: Awaited<ReturnType<typeof startPair>>, ...flags: string[]) {
  pair.isCut = true;
  const result = await pair.standby.cli(["standby", "promote", "--yes", "--force", ...flags], patient);
  pair.isCut = false;
  return result;
}

/** Repeats `write` in a few lanes until `stop`, which returns how many calls were acknowledged. */
export function writeMeanwhile(write: (count: number) => Promise<unknown>, lanes = 4) {
  const load = { acknowledged: 0, isOver: false };
  let next = 0;
  const lane = async () => {
    for (; !load.isOver && next < 1_000_000; await Bun.sleep(5)) {
      await write(next++);
      load.acknowledged++;
    }
  };
  const done = Promise.all(Array.from({ length: lanes }, lane));
  done.catch(() => {});
  const stop = async () => {
    load.isOver = true;
    await done;
    return load.acknowledged;
  };
  return Object.assign(load, { stop, [Symbol.asyncDispose]: () => stop().catch(() => {}) });
}
