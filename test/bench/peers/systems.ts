import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";
import { checked } from "../support/benchmark.ts";
import { fillKeys, loadLeader, type Measured, pidsOf } from "../support/cluster-load.ts";
import { totalCpuMs } from "../support/processes.ts";
import { type PeerName, peers } from "./commands.ts";

export interface Run {
  readonly kind: "put" | "get";
  readonly clients: number;
  readonly connections: number;
  readonly seconds: number;
}

export interface Figures extends Omit<Measured, "p90Ms" | "p999Ms" | "unsent"> {}

/** A running system that has all keys. */
export interface System {
  readonly name: PeerName | "kvraft";
  readonly title: string;
  readonly pids: readonly number[];
  load(run: Run): Promise<Figures>;
}

/** What the load generator needs to know of a system. */
interface Target extends Pick<System, "name" | "pids"> {
  readonly addresses: readonly string[];
  readonly keyCount: number;
  log(): string;
}

const built = resolve(process.env["PEERS"] ?? "../kvraft-peers");
const find = (program: string) => Bun.which(program, { PATH: `${built}:${process.env["PATH"]}` });
const generator = find("peer-load");

export async function startKvraft(keyCount: number): Promise<System> {
  const cluster = await Cluster.start();
  const pids = pidsOf(cluster);
  const keys = { prefix: "key/", keyCount };
  await fillKeys(cluster, keys);
  const load = (run: Run) => loadLeader(cluster, run.seconds, { ...run, ...keys, mix: { [run.kind]: 1 } });
  return { name: "kvraft", title: "kvraft", pids, load };
}

/** Prints a line and returns undefined when a program is missing. */
export async function startPeer(name: PeerName, keyCount: number): Promise<System | undefined> {
  const peer = peers[name];
  const program = find(peer.program);
  if (program === null || generator === null) {
    console.log(
      `Skipped ${name}: ${program === null ? peer.program : "peer-load"} is not in ${built} or on the PATH`,
    );
    return undefined;
  }
  const newAddresses = () => freePorts(peer.nodes).map((port) => `127.0.0.1:${port}`);
  const addresses = { clients: newAddresses(), peers: newAddresses() };
  const root = temporaryDirectory();
  const log = openSync(join(root, "log"), "a");
  const pids = addresses.clients.map((_, me) => {
    const directory = join(root, `${me}`);
    mkdirSync(directory);
    const command = [program, ...peer.argumentsOf({ ...addresses, directory, me })];
    return track(Bun.spawn(command, { cwd: directory, stdout: log, stderr: log })).pid;
  });
  closeSync(log);
  const target = {
    name,
    pids,
    addresses: addresses.clients,
    keyCount,
    log: () => readFileSync(join(root, "log"), "utf8"),
  };
  await fill(target);
  const title = peer.title.replace("VERSION", () => versionOf(program));
  return { name, title, pids, load: (run) => generate(target, run) };
}

async function fill(target: Target): Promise<void> {
  const run = { kind: "fill", clients: 256, connections: 4, seconds: target.keyCount / 500 };
  checked(`filling ${target.name}`, await generate(target, run));
}

/** Runs the program in the directory load. */
async function generate(target: Target, run: Omit<Run, "kind"> & { kind: string }): Promise<Figures> {
  const { name, pids, addresses, keyCount } = target;
  const flags = Object.entries({ ...run, system: name, keys: keyCount }).map((flag) => `-${flag.join("=")}`);
  const child = track(
    Bun.spawn([generator!, ...flags, ...addresses], { timeout: Math.ceil(run.seconds + 120) * 1000 }),
  );
  let output = "";
  // The generator prints one line when it has connected, and one at its end.
  const cpuMs: number[] = [];
  for await (const chunk of child.stdout) {
    cpuMs.push(totalCpuMs(pids));
    output += Buffer.from(chunk).toString();
  }
  if ((await child.exited) !== 0)
    throw new Error(`The load on ${name} has failed:\n${target.log().slice(-3000)}`);
  const figures: Figures = JSON.parse(output.split("\n")[1]!);
  return { ...figures, serverCpuUs: ((cpuMs.at(-1)! - cpuMs[0]!) * 1000) / figures.operations };
}

function versionOf(program: string): string {
  return /\d+\.\d+\.\d+/.exec(Bun.spawnSync([program, "--version"]).stdout.toString())?.[0] ?? "";
}
