import { adminCalls } from "../../api/admin-calls.ts";
import type { AdminReply } from "../../api/call-reply.ts";
import { nodeStatusOf, type ServerStatus } from "../../api/status.ts";
import type { Clock } from "../../env/clock.ts";
import { backoffMs } from "../../env/tasks/backoff.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Fault } from "../leadership/policy.ts";
import type { Peers } from "./peers.ts";

/** How long a member waits for the status of another. */
const statusMsMax = 1_000;
/** How often a member asks one that has not answered yet. */
const retryMs = 300;
/** A wrong MTU stops each status together with its connection, so the pause after such a loss doubles. */
const [lostPauseMsMin, lostPauseMsMax] = [1_000, 300_000];

export interface PeerReport extends Pick<ServerStatus, "disk" | "applied" | "upgrade"> {
  /** When the report was asked for. */
  readonly atMs: number;
  /** Why the peer should not lead. */
  readonly faults: readonly string[];
}

/** What is known of the present process of a peer. */
export interface PeerRow {
  readonly bootId: string;
  /** The last answer. A retired member reports only its fault. */
  report: PeerReport | undefined;
  /** It outlasts a process, because a member that is down must be able to start again. */
  memoryLimitBytes: number | undefined;
  /** When the present series of LogFull messages began, and when its last one came; see `PeerDisks`. */
  full: { readonly sinceMs: number; readonly atMs: number } | undefined;
  askedAtMs: number;
  endedAtMs: number;
  asking: Promise<AdminReply<string>> | undefined;
  /** How many requests in a row were lost with their connection, while heartbeats passed. */
  losses: number;
}

interface Neighbours {
  readonly clock: Clock;
  readonly members: { isMember(id: NodeId): boolean };
  readonly boots: { admittedBoot(id: NodeId): string | undefined };
  readonly peers: Pick<Peers, "all" | "ask" | "isMet">;
}

/**
 * The table of the other members' statuses. Each reader says how old a report may be, so a healthy cluster asks almost
 * never, and all readers share one request to a peer.
 */
export class PeerReports {
  readonly #replica: Neighbours;
  readonly #rows = new Map<NodeId, PeerRow>();

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  get all(): ReadonlyMap<NodeId, PeerRow> {
    return this.#rows;
  }

  /** Asks a peer for its status if the known one is of another process, or older than `ageMsMax`. */
  refresh(id: NodeId, ageMsMax: number, nowMs: number): void {
    if (!this.#canAsk(id)) return;
    const { report, asking, askedAtMs, endedAtMs, losses } = this.rowOf(id);
    const pauseMs = report === undefined ? Math.min(ageMsMax, retryMs) : ageMsMax;
    if (losses > 0 && nowMs - endedAtMs < backoffMs(lostPauseMsMin, lostPauseMsMax, losses - 1)) return;
    if (asking === undefined && nowMs - askedAtMs >= pauseMs) void this.ask(id);
  }

  /** Whether waiting for a report is of no use: a request has ended within `ms`, or the peer cannot be asked. */
  wasAsked(id: NodeId, ms: number): boolean {
    if (!this.#canAsk(id)) return true;
    const { endedAtMs, losses } = this.rowOf(id);
    return losses > 0 || this.#replica.clock.monotonicMs() - endedAtMs < ms;
  }

  /** Resolves with a peer's status as JSON. With `isFresh`, a request that began before the call does not count. */
  async ask(id: NodeId, isFresh = false): Promise<AdminReply<string>> {
    const { clock, peers } = this.#replica;
    if (!this.#canAsk(id)) return peers.ask(id, adminCalls.status, false, statusMsMax);
    const row = this.rowOf(id);
    if (isFresh) await row.asking;
    if (row.asking !== undefined) return row.asking;
    const atMs = clock.monotonicMs();
    row.askedAtMs = atMs;
    row.asking = peers.ask(id, adminCalls.status, false, statusMsMax).then((reply) => {
      [row.asking, row.endedAtMs] = [undefined, clock.monotonicMs()];
      if (reply.kind === "failure" && reply.code === "Unreachable") {
        if (reply.lost === "lost" && peers.all.get(id)?.isReachable) row.losses++;
        return reply;
      }
      const status = reply.kind === "answer" ? statusIn(reply.payload) : {};
      row.report = { ...status, atMs, faults: faultsIn(status) };
      row.memoryLimitBytes = status.memoryLimitBytes ?? row.memoryLimitBytes;
      row.losses = 0;
      return reply;
    });
    return row.asking;
  }

  rowOf(id: NodeId): PeerRow {
    const bootId = this.#replica.boots.admittedBoot(id) ?? "";
    const known = this.#rows.get(id);
    if (known?.bootId === bootId) return known;
    const row: PeerRow = {
      ...{ bootId, report: undefined, memoryLimitBytes: known?.memoryLimitBytes, full: undefined },
      ...{ askedAtMs: -Infinity, endedAtMs: -Infinity, asking: undefined, losses: 0 },
    };
    this.#rows.set(id, row);
    return row;
  }

  tick(): void {
    for (const id of this.#rows.keys()) if (!this.#replica.members.isMember(id)) this.#rows.delete(id);
  }

  #canAsk(id: NodeId): boolean {
    return this.#replica.peers.isMet(id) && this.#replica.boots.admittedBoot(id) !== undefined;
  }
}

function statusIn(json: string): ServerStatus {
  try {
    return nodeStatusOf("", json);
  } catch (error) {
    if (error instanceof SyntaxError) return {};
    throw error;
  }
}

/** A member that serves no client reports only conditions. */
const faultOfCondition: Readonly<Record<string, Fault>> = {
  Rejoining: "retired",
  TwoClusters: "retired",
  Corrupt: "corrupt",
};

function faultsIn({ leadershipFaults = [], conditions = [], disk }: ServerStatus): string[] {
  const errors = conditions.filter(({ severity }) => severity === "error");
  const shown = errors.flatMap(({ code }) => faultOfCondition[code] ?? []);
  return [...leadershipFaults, ...shown, ...(disk?.isLeftBehind ? ["disk-full" satisfies Fault] : [])];
}
