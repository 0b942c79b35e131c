import { checkEveryMs, silentChecks } from "../../../src/rpc/wire-limits.ts";
import type { EventLoop } from "./event-loop.ts";
import type { SimClient } from "./sim-client.ts";
import type { SimMachine } from "./sim-machine.ts";
import type { SimNet } from "./sim-net.ts";

/** The parts of a run that a silence at its end uses. */
export interface SilentWorld {
  readonly net: SimNet;
  /** The machines that are up, have equal states and have a leader. */
  readonly core: readonly SimMachine[];
  readonly clients: readonly SimClient[];
  readonly electionMaxMs: number;
  readonly hasUsers: boolean;
  readonly loop: EventLoop;
  /** Whether a node leads, and all nodes that can have its whole state do. */
  isRecovered(): boolean;
  /** Begins a write of this client. The write is repeated until it succeeds. */
  probe(client: SimClient): { readonly isDone: boolean };
}

/** A silence of the network at the end of a run, when there are no other faults. */
export interface LastSilence {
  readonly between: "machines" | "clients" | "all";
  readonly forMs: number;
}

/**
 * Makes the network silent, and heals it. Then checks that nodes and clients recover soon, however long the silence
 * lasted. They must not wait until TCP repeats what was sent, because that takes as long again as the silence.
 */
export function checkLastSilence(world: SilentWorld, { between, forMs }: LastSilence): void {
  const { net, core, clients, electionMaxMs, loop, isRecovered } = world;
  const machines = core.map(({ name }) => name);
  const others = clients.map(({ name }) => name);
  const links = [
    ...(between === "clients" ? [] : pairs(machines, machines)),
    ...(between === "machines" ? [] : [...pairs(machines, others), ...pairs(others, machines)]),
  ];
  // A connection that was replaced during a transfer is only replaced quickly again once a ping has confirmed its entries.
  loop.runFor(silentChecks * checkEveryMs);
  // Some writes are on their way when the silence begins, and some begin during the silence.
  const early = clients.map((client) => world.probe(client));
  loop.runFor(1);
  for (const [from, to] of links) net.cut(from, to, "silent");
  loop.runFor(forMs);
  const late = clients.map((client) => world.probe(client));
  loop.runFor(1);
  for (const [from, to] of links) net.heal(from, to);
  const nodesMsMax = electionsMax * electionMaxMs + nodesSlackMs;
  const clientsMsMax =
    clientsBackMsMax + (world.hasUsers ? loginMsMax : 0) + (between === "clients" ? 0 : nodesMsMax);
  if (between !== "clients")
    loop.until(`nodes recover after ${forMs} ms of silence between ${between}`, nodesMsMax, isRecovered);
  loop.until(`clients recover after ${forMs} ms of silence between ${between}`, clientsMsMax, () =>
    [...early, ...late].every(({ isDone }) => isDone),
  );
}

function pairs(froms: readonly string[], tos: readonly string[]): [string, string][] {
  return froms.flatMap((from) => tos.filter((to) => to !== from).map((to): [string, string] => [from, to]));
}

/**
 * The first number covers three election timeouts by a slow clock. The first campaign can fail: its votes can be split,
 * or the last node that it needs is not connected yet. The second number adds time for the elections and for slow disks.
 */
const electionsMax = 3.2;
const nodesSlackMs = 300;
/** The time limit for clients whose servers have recovered. */
const clientsBackMsMax = 1000;
/** A client may log in on a follower and then on the leader. This allows five round trips of the slowest network. */
const loginMsMax = 400;
