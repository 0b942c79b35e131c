import type { History, Limits, Timings } from "../../../src/config/config.ts";
import type { LastSilence } from "./last-silence.ts";
import type { Loss } from "./losses.ts";
import type { RestoredFounders } from "./restored-founders.ts";
import type { Thresholds } from "./thresholds.ts";

/** What a power cut does to data that was not synced. */
export type Fate = "lost" | "kept" | "torn";

/** A server by its place in the list, or the node that leads at that moment. */
export type Target = number | "leader";

/** A fault at a moment of the first phase. */
export type Incident = Happening & { readonly atMs: number };

interface OnLinks {
  readonly target: Target;
  readonly direction: "both" | "in" | "out";
  readonly forMs: number;
}

/** All kinds of fault, with their durations in ms. */
export type Happening =
  | { readonly kind: "kill"; readonly target: Target; readonly forMs: number }
  | { readonly kind: "stop"; readonly target: Target; readonly forMs: number }
  | {
      readonly kind: "power-cut";
      readonly target: Target;
      readonly forMs: number;
      readonly fate: Fate;
      /**
       * With true, the other machines learn at once that the connections are gone. With false, they only get no answer.
       */
      readonly isTold: boolean;
    }
  | {
      /** The power goes off in the middle of the work of a node, at an operation of its disk. */
      readonly kind: "power-cut-at";
      readonly target: Target;
      readonly forMs: number;
      readonly fate: Fate;
      /** Only disk operations whose text contains this are counted, for example `rename data/store/MANIFEST`. */
      readonly text: string;
      /** So many of these operations still happen. */
      readonly operations: number;
      /**
       * With true, the power goes off right before the next operation. With false, the node first finishes its present
       * work.
       */
      readonly isAbrupt: boolean;
    }
  | {
      /**
       * The process dies at an operation of its disk and is started again at once. Soon after that, the power goes off.
       */
      readonly kind: "crash-twice";
      readonly target: Target;
      readonly forMs: number;
      readonly fate: Fate;
      readonly text: string;
      readonly operations: number;
      readonly afterMs: number;
    }
  | { readonly kind: "blackout"; readonly forMs: number; readonly fate: Fate }
  | { readonly kind: "pause"; readonly target: Target; readonly forMs: number }
  | {
      readonly kind: "partition";
      readonly side: readonly number[];
      readonly direction: "both" | "in" | "out";
      readonly mode: "hold" | "drop";
      readonly forMs: number;
    }
  | {
      readonly kind: "isolate";
      readonly target: Target;
      readonly direction: "both" | "in" | "out";
      readonly mode: "hold" | "drop";
      readonly forMs: number;
    }
  | {
      readonly kind: "broken-link";
      readonly from: number;
      readonly to: number;
      readonly isOneWay: boolean;
      readonly mode: "hold" | "drop";
      readonly forMs: number;
    }
  /** The links between a machine and all others lose each write above this size. */
  | ({ readonly kind: "mtu-hole"; readonly packetBytesMax: number } & OnLinks)
  /** These links deliver only so many bytes on each connection, in one burst every `everyMs`. */
  | ({ readonly kind: "throttle"; readonly bytes: number; readonly everyMs: number } & OnLinks)
  /** These links drop dials. With `isReset`, the established connections of the machine are reset, too. */
  | ({ readonly kind: "firewall"; readonly isReset: boolean } & OnLinks)
  | { readonly kind: "clog"; readonly target: Target; readonly delayMs: number; readonly forMs: number }
  | { readonly kind: "slow-network"; readonly delayMs: number; readonly forMs: number }
  /** The machine hears the others later and later, and then nothing that it sends gets out. */
  | { readonly kind: "echo"; readonly target: Target; readonly delayMs: number; readonly forMs: number }
  | { readonly kind: "reset"; readonly target: Target }
  /** All connections of the machine are reset again and again. */
  | { readonly kind: "flap"; readonly target: Target; readonly everyMs: number; readonly forMs: number }
  | { readonly kind: "client-cut"; readonly client: number; readonly target: Target; readonly forMs: number }
  /** A client can reach only this machine. */
  | {
      readonly kind: "client-narrow";
      readonly client: number;
      readonly target: Target;
      readonly forMs: number;
    }
  | {
      /** All packets between a machine and another one, or all others, are lost, and no side learns this. */
      readonly kind: "silence";
      readonly target: Target;
      readonly other: number | "all";
      readonly direction: "both" | "in" | "out";
      readonly forMs: number;
    }
  /** All packets between a client and a machine, or all machines, are lost. */
  | {
      readonly kind: "client-silence";
      readonly client: number;
      readonly target: Target | "all";
      readonly direction: "both" | "in" | "out";
      readonly forMs: number;
    }
  /** All packets between all machines, and between machines and clients, are lost. */
  | { readonly kind: "total-silence"; readonly forMs: number }
  | {
      /** The name of a machine cannot be looked up. Lookups that begin now hang, even beyond the end of the fault. */
      readonly kind: "lost-name";
      readonly target: Target;
      readonly by: "machines" | "clients";
      /** With true, the connections of the machine are reset, too, so that the others have to dial it. */
      readonly isReset: boolean;
      readonly forMs: number;
    }
  | {
      /**
       * The machine is away until it needs a snapshot. While it installs the snapshot, for `takeMs`, the leadership
       * moves to another node that still has its whole log, because its store hung.
       */
      readonly kind: "lag-handover";
      readonly target: number;
      readonly next: number;
      readonly forMs: number;
      readonly takeMs: number;
    }
  | {
      /** Leaders are elected and commit nothing, and then an earlier one returns. See uncommitted-terms.ts. */
      readonly kind: "uncommitted-terms";
      /** Chooses the one follower that keeps up for the `lagMs` in which the others fall behind. */
      readonly successor: number;
      readonly lagMs: number;
      /** How long the first leader appends without committing, and how long each later one does. */
      readonly appendMs: number;
      readonly termsMs: readonly number[];
      /** How often the lagging members lose their connections to those later leaders. */
      readonly resetEveryMs: number;
      /** How long the last leader stays away after the return of the one before it. */
      readonly returnMs: number;
    }
  | { readonly kind: "disk-hang"; readonly target: Target; readonly forMs: number }
  /** The syncs of the store's worker do not end. The syncs of the log do. */
  | { readonly kind: "store-hang"; readonly target: Target; readonly forMs: number }
  | { readonly kind: "disk-slow"; readonly target: Target; readonly writeMs: number; readonly forMs: number }
  | { readonly kind: "disk-full"; readonly target: Target; readonly forMs: number }
  | { readonly kind: "disk-fails"; readonly target: Target; readonly forMs: number }
  /** The directory of the machine is copied. The copy replaces the directory `forMs` later. */
  | { readonly kind: "set-back"; readonly target: Target; readonly forMs: number; readonly downMs: number }
  /**
   * The directory of the machine is copied. `forMs` later, a server starts on the copy at another address, beside the
   * original. For `cutMs`, one other member then has no link to the original, while the rest reach both.
   */
  | { readonly kind: "copy-beside"; readonly target: Target; readonly forMs: number; readonly cutMs?: number }
  /** For some time, another cluster listens at an address at which clients look for a machine and no machine is. */
  | { readonly kind: "foreign"; readonly target: number; readonly forMs: number }
  | { readonly kind: "bit-rot"; readonly target: Target; readonly chance: number; readonly forMs: number }
  | { readonly kind: "clock-jump"; readonly target: Target; readonly byMs: number }
  | {
      /** The machine is away until it needs a snapshot. Then it loses power at an operation of its disk. */
      readonly kind: "lag-crash";
      readonly target: Target;
      readonly forMs: number;
      readonly downMs: number;
      readonly fate: Fate;
      readonly text: string;
      readonly operations: number;
    }
  /** The following kinds are commands of the operator. They take time, and may fail. */
  | { readonly kind: "join"; readonly isPromoted: boolean }
  | { readonly kind: "remove"; readonly target: Target }
  /** One change replaces an old machine by a new one. */
  | { readonly kind: "replace"; readonly target: Target }
  /** One change replaces all voters by new machines, as far as there are any. */
  | { readonly kind: "replace-all" }
  /** The machine loses its disk with all data. It has to come back as a new node. */
  | { readonly kind: "wipe"; readonly target: Target; readonly forMs: number }
  | { readonly kind: "transfer"; readonly to: number | "any" }
  /**
   * A wrong command about members: mistyped, repeated, in the wrong order, or given to the wrong node. `draw` decides
   * which nodes the command names.
   */
  | { readonly kind: "mistake"; readonly what: Mistake; readonly draw: number }
  /** A machine is stopped, and started with a build that supports the next level. */
  | { readonly kind: "upgrade"; readonly target: Target; readonly forMs: number }
  /** Two machines exchange their addresses. */
  | { readonly kind: "swap"; readonly target: Target; readonly other: number; readonly forMs: number }
  /** A machine gets a new address, or all machines do at the same time. */
  | { readonly kind: "move"; readonly target: Target | "all"; readonly forMs: number }
  /**
   * A machine is down, and a new one joins at its address and replaces it. The old machine comes back at another
   * address.
   */
  | { readonly kind: "reuse"; readonly target: Target; readonly forMs: number };

export const mistakes = [
  "replace a voter by a voter",
  "replace a stranger",
  "replace a node by itself",
  "replace in a chain",
  "replace two by one",
  "replace by a removed node",
  "remove a stranger",
  "remove by a wrong address",
  "promote a stranger",
  "promote too early",
  "repeat",
  "transfer to no voter",
] as const;

export type Mistake = (typeof mistakes)[number];

export type IncidentKind = Incident["kind"];

/** All kinds, in the order of their types. */
export const incidentKinds = [
  "kill",
  "stop",
  "power-cut",
  "power-cut-at",
  "crash-twice",
  "blackout",
  "pause",
  "partition",
  "isolate",
  "broken-link",
  "mtu-hole",
  "throttle",
  "firewall",
  "clog",
  "slow-network",
  "echo",
  "reset",
  "flap",
  "client-cut",
  "client-narrow",
  "silence",
  "client-silence",
  "total-silence",
  "lost-name",
  "lag-handover",
  "uncommitted-terms",
  "disk-hang",
  "store-hang",
  "disk-slow",
  "disk-full",
  "disk-fails",
  "set-back",
  "copy-beside",
  "foreign",
  "bit-rot",
  "clock-jump",
  "lag-crash",
  "join",
  "remove",
  "replace",
  "replace-all",
  "wipe",
  "transfer",
  "mistake",
  "swap",
  "move",
  "reuse",
  "upgrade",
] as const satisfies readonly IncidentKind[];

/** This is a type error when a kind is missing in the list above. */
type MissingKind = Exclude<IncidentKind, (typeof incidentKinds)[number]>;
export const hasAllKinds: [MissingKind] extends [never] ? true : MissingKind = true;

/** Faults of the network that last for the whole run. */
export interface Weather {
  readonly latencyMsMin: number;
  readonly latencyMsMax: number;
  readonly lossPerMille: number;
  readonly duplicatePerMille: number;
  readonly delayPerMille: number;
  readonly delayMsMax: number;
  readonly isChopped: boolean;
}

/** The properties of one machine. */
export interface MachinePlan {
  readonly clockRate: number;
  readonly skewMs: number;
  readonly writeMsMin: number;
  readonly writeMsMax: number;
  readonly syncMsMax: number;
  /** How long a cold read of a table takes; absent when no read is cold. */
  readonly coldReadMs?: number;
  /** The highest level that its first build supports; absent when all machines support the same. */
  readonly level?: number;
  /** The setting `levelMax`. */
  readonly levelMax?: number;
}

export interface ClientPlan {
  readonly operations: number;
  readonly timeoutMs: number;
  readonly thinkMsMax: number;
  /** The number of operations that the client has in flight. */
  readonly depth: number;
  /** Of 1000 operations, so many are gets, and so many are deletes. The others are puts. */
  readonly getPerMille: number;
  readonly deletePerMille: number;
}

/** A client program that takes a lock again and again. */
export interface LockHolderPlan {
  readonly ttlMs: number;
  /** The rate of its monotonic clock, and the error of its wall clock. */
  readonly clockRate: number;
  readonly skewMs: number;
}

/** A client program that works on many keys at once. */
export interface ProgramPlan {
  readonly operations: number;
  readonly timeoutMs: number;
  readonly thinkMsMax: number;
}

/**
 * A world, and everything that will happen to it. A seed decides the plan, and only the plan decides the run. A plan is
 * plain data, so a failing plan can be made smaller and run again.
 */
export interface Plan {
  readonly seed: number;
  /** All machines that the world ever has. */
  readonly machines: readonly MachinePlan[];
  /** The first machines, this many, form the cluster. The others can join later. */
  readonly founders: number;
  /** Each file lists only its own server, as in a cluster that has grown from one. */
  readonly hasListsOfOne?: boolean;
  /** When each founder first starts. Present if a majority of them may form the cluster. */
  readonly startsMs?: readonly number[];
  /** During the faults, one of `longCommandEvery` entries takes so long to apply. Default: one of 40. */
  readonly longCommandMs?: number;
  readonly longCommandEvery?: number;
  /** The number of clients of the etcd port. Without them, the port is closed. */
  readonly etcdClients?: number;
  /** Whether each founder has a client of the etcd port that writes steadily, and cancels nothing. */
  readonly hasPatientWriters?: boolean;
  /** A second world follows, in which a survivor forces a new cluster. */
  readonly hasForce?: boolean;
  /** A second world follows, in which a machine crashes while it changes etcd's layout. */
  readonly hasLayout?: boolean;
  /** A second world follows, in which clients and other programs fill small disks. */
  readonly hasSpace?: boolean;
  /** Each machine has a volume of this size, which is small but ample. Without it, servers do not measure their space. */
  readonly volumeBytes?: number;
  /** The port for the other servers. Undefined when the servers use the port for clients. */
  readonly peerPort?: number;
  readonly clients: readonly ClientPlan[];
  /** Programs that compete for a lock. Most worlds have none. */
  readonly lockHolders?: readonly LockHolderPlan[];
  /** Programs with transactions, counters and scans. Most worlds have none. */
  readonly programs?: readonly ProgramPlan[];
  /** The number of clients that use leases and times to live. Most worlds have none. */
  readonly holders?: number;
  /** The number of programs that watch keys. */
  readonly watchers?: number;
  /** The number of users whose rights change all the time. Only a world with such guests has users. */
  readonly guests?: number;
  /** The incident `join` reserves a member first. With "by URL", all servers have peer URLs. */
  readonly reservations?: "by address" | "by URL";
  /** The time of a durable write, if all disks are slow all the time. */
  readonly slowWriteMs?: number;
  /** How much of the past the servers keep. Default: little. */
  readonly history?: History;
  /** Without these, the thresholds are those of a real server, which no run reaches. */
  readonly thresholds?: Thresholds;
  readonly keys: number;
  readonly valueBytesMax: number;
  readonly timings: Timings;
  readonly limits: Pick<
    Limits,
    | "memtableBytes"
    | "segmentBytes"
    | "uncommittedBytes"
    | "logTailEntries"
    | "logTailBytes"
    | "agreementEntries"
  >;
  readonly weather: Weather;
  /**
   * Undefined when the founders start with empty directories. A founder that loses its disk gets a directory from the same
   * backup again.
   */
  readonly restored: RestoredFounders | undefined;
  /** Whether faults begin while the cluster is being formed. Then all machines survive in the second phase. */
  readonly isFormationDisturbed: boolean;
  /**
   * Whether more data may be corrupted than can be repaired. Then the cluster cannot continue at the end, but it must not
   * give a wrong answer.
   */
  readonly isCareless: boolean;
  readonly incidents: readonly Incident[];
  /** Present if the servers have the setting `rejoin`. */
  readonly losses?: readonly Loss[];
  /** A silence of the network at the very end, when there are no other faults. */
  readonly lastSilence: LastSilence | undefined;
  /** The duration of the first phase, in ms, from the moment when the cluster is formed. */
  readonly faultsMs: number;
  /**
   * The machines in the order in which they are preferred as survivors. The second phase keeps the first ones that make
   * a majority.
   */
  readonly survivors: readonly number[];
}

/** Describes the world for people: some lines for its properties, and one line for each incident. */
export function describePlan(plan: Plan): string[] {
  const { machines, clients, programs = [], weather, limits, timings, lastSilence } = plan;
  const operations = clients.reduce((sum, client) => sum + client.operations, 0);
  const depths = clients.map((client) => client.depth).join(" ");
  const clocks = machines.map(
    ({ clockRate, skewMs }) => `×${clockRate}${skewMs === 0 ? "" : ` ${skewMs} ms off`}`,
  );
  const disks = machines.map(({ writeMsMin, writeMsMax }) => `${writeMsMin}..${writeMsMax}`);
  return [
    `world: ${plan.founders} of ${machines.length} nodes, ${clients.length} clients (depth ${depths}), ${operations} operations on ${plan.keys} keys` +
      `${plan.reservations ? `; members are reserved ${plan.reservations}` : ""}` +
      `${plan.guests ? `; users are on, with ${plan.guests} guests` : ""}` +
      `${plan.watchers ? `; ${plan.watchers} watchers` : ""}` +
      `${plan.holders === undefined ? "" : `; ${plan.holders} holders of leases`}` +
      `${plan.lockHolders === undefined ? "" : `; holders of a lock ${JSON.stringify(plan.lockHolders)}`}` +
      `${programs.length === 0 ? "" : `; ${programs.length} programs with ${programs[0]!.operations} operations each, history ${JSON.stringify(plan.history)}`}`,
    `  network: ${weather.latencyMsMin}..${weather.latencyMsMax} ms, of 1000 frames ${weather.lossPerMille} lost, ` +
      `${weather.duplicatePerMille} twice, ${weather.delayPerMille} late by up to ${weather.delayMsMax} ms` +
      `${weather.isChopped ? ", in pieces" : ""}`,
    `  clocks: ${clocks.join(", ")}; writes ms: ${disks.join(", ")}` +
      `${plan.machines[0].coldReadMs === undefined ? "" : "; some reads are cold"}` +
      `${plan.volumeBytes === undefined ? "" : `; volumes of ${plan.volumeBytes} bytes`}`,
    `  limits: memtable ${limits.memtableBytes}, segment ${limits.segmentBytes}, uncommitted ${limits.uncommittedBytes} bytes, ` +
      `tail ${limits.logTailEntries} entries or ${limits.logTailBytes} bytes, agreement every ${limits.agreementEntries} entries; ` +
      `values up to ${plan.valueBytesMax}${plan.thresholds ? `; thresholds ${JSON.stringify(plan.thresholds)}` : ""}`,
    `  timings: tick ${timings.tickMs}, heartbeat ${timings.heartbeatMs}, election ${timings.electionMinMs}..` +
      `${timings.electionMaxMs}, disk stall ${timings.diskStallMs} ms`,
    `  survivors: ${plan.survivors.map((place) => `n${place + 1}`).join(" ")}` +
      `${plan.restored === undefined ? "" : "; founded from a backup"}` +
      `${plan.restored?.forgotten === undefined ? "" : `, but for n${plan.restored.forgotten + 1}`}` +
      `${plan.isFormationDisturbed ? "; disturbed while it is formed" : ""}` +
      `${plan.startsMs ? `; formed by a majority, with starts at ${plan.startsMs.join(", ")} ms` : ""}` +
      `${plan.isCareless ? "; a majority may be corrupted" : ""}` +
      `${lastSilence === undefined ? "" : `; in the end ${lastSilence.forMs} ms of silence between ${lastSilence.between}`}`,
    ...plan.incidents.map((incident) => `  ${describeIncident(incident)}`),
    ...(plan.losses ?? []).map((loss) => `  with rejoin, ${describeIncident(loss)}`),
  ];
}

export function describeIncident(incident: Incident | Loss): string {
  const { atMs, kind, ...rest } = incident;
  const details = Object.entries(rest).map(([name, value]) => {
    if (name === "target" && typeof value === "number") return `n${value + 1}`;
    if (name === "target") return String(value);
    return `${name} ${name === "side" ? value.map((place) => `n${place + 1}`).join("+") : value}`;
  });
  return `at ${atMs} ms ${kind} ${details.join(", ")}`;
}
