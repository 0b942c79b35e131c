import { adminCalls } from "../../api/admin-calls.ts";
import { singleFlight } from "../../env/tasks/single-flight.ts";
import { messageOf } from "../../lib/error.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Replica } from "../../replica/replica.ts";
import {
  type ClusterLoad,
  type CountedMember,
  type LoadRow,
  type MemberLoad,
  slowRequestsMax,
} from "../../wire/reports/activity-report.ts";
import type { Watches } from "../watch/watches.ts";
import type { ActivityCounter } from "./activity-counter.ts";
import { operationsIn } from "./heavy-hitters.ts";
import { addLoad, eachLoadTable, pastLoadOf, trimmedLoad } from "./load-history.ts";
import { largestHolders } from "./watch-holders.ts";

type Sources = Pick<Replica, "identity" | "machine" | "members" | "peers">;

const answerMsMax = 1_000;
/** A prefix is left out if a longer one has this share of its load. */
const explainedShare = 0.95;

/** Adds up the load of all members. It needs no leader. */
export class ClusterActivity {
  readonly #replica: Sources;
  readonly #own: ActivityCounter;
  readonly #watches: Pick<Watches, "count" | "holders">;

  constructor(replica: Sources, own: ActivityCounter, watches: Pick<Watches, "count" | "holders">) {
    this.#replica = replica;
    this.#own = own;
    this.#watches = watches;
  }

  ownLoad(): MemberLoad {
    return { ...this.#own.report(), watches: this.#watches.count, watchHolders: this.#watches.holders };
  }

  /** Resolves with a `ClusterLoad` as JSON. Concurrent calls share one round of requests. */
  readonly json = singleFlight(async () => JSON.stringify(await this.#gather()));

  async #gather(): Promise<ClusterLoad> {
    const loads: MemberLoad[] = [];
    const members = await Promise.all(
      this.#replica.members.inForce.list.map(async ({ nodeId, name, address }): Promise<CountedMember> => {
        const load = await this.#ask(nodeId).catch(
          (error: unknown) => `its answer cannot be read: ${messageOf(error)}`,
        );
        if (typeof load === "string") return { name, address, error: load };
        loads.push(load);
        return { name, address };
      }),
    );
    const sum = sumOf(loads);
    const tables = trimmedLoad(sum);
    const [prefixes, otherPrefixes] = [unexplained(tables.prefixes), unexplained(tables.otherPrefixes)];
    return { ...sum, ...tables, prefixes, otherPrefixes, members, leases: this.#replica.machine.leases.size };
  }

  /** Resolves with the load of a member, or with why it is missing. */
  async #ask(nodeId: NodeId): Promise<MemberLoad | string> {
    const { identity, peers } = this.#replica;
    if (nodeId === identity.nodeId) return this.ownLoad();
    const reply = await peers.ask(nodeId, adminCalls.status, true, answerMsMax);
    if (reply.kind === "failure") return reply.lost ? `it does not answer: ${reply.text}` : reply.text;
    const { load } = JSON.parse(reply.payload) as { load?: MemberLoad };
    // `sumOf` throws at a malformed report. Call it here, so that such a report cannot fail the sum of the valid ones.
    if (load !== undefined) return sumOf([load]);
    return "it waits to join the cluster";
  }
}

function sumOf(loads: readonly MemberLoad[]): MemberLoad {
  const tables = eachLoadTable((table) => {
    const rows = new Map<string, LoadRow>();
    for (const row of loads.flatMap((load) => load[table])) {
      const { history } = addLoad(rows, String(row.name), row);
      for (const at of history.keys()) history[at]! += Number(row.history[at]);
    }
    return [...rows.values()];
  });
  const slow = loads.flatMap((load) => load.slow.map((each) => ({ ...each, timeMs: Number(each.timeMs) })));
  return {
    ...tables,
    slow: slow.sort((a, b) => b.timeMs - a.timeMs).slice(0, slowRequestsMax),
    watches: loads.reduce((sum, { watches = 0 }) => sum + Number(watches), 0),
    watchHolders: largestHolders(loads.flatMap(({ watchHolders = [] }) => watchHolders)),
  };
}

function unexplained(rows: readonly LoadRow[]): LoadRow[] {
  return rows.filter((row) => !rows.some((other) => explains(other, row)));
}

function explains(longer: LoadRow, row: LoadRow): boolean {
  return (
    row.name !== "" &&
    longer.name.length > row.name.length &&
    longer.bytes >= explainedShare * row.bytes &&
    longer.conflicts >= explainedShare * row.conflicts &&
    longer.name.startsWith(row.name) &&
    operationsIn(longer) >= explainedShare * operationsIn(row) &&
    pastLoadOf(longer) >= explainedShare * pastLoadOf(row)
  );
}
