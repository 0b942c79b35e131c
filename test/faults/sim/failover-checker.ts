/**
 * Checks when the outcome of a write without a session may be declared unknown. `StateChecker` finds a write that is applied
 * twice.
 *
 * - Never before its time is over, whatever happens to the leader. Only a snapshot, or the end of the write's own member, is
 *   an excuse.
 * - Not even then, if its member has long been connected to a leader that closes attempts, and has applied that leader's log.
 *   A member repeats only what a closed connection has lost, so a frame that vanishes from an open one is an excuse.
 */

import { assert } from "../../../src/lib/assert.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { Node } from "../../../src/server/node.ts";
import { RequestProcessor } from "../../../src/service/request-processor.ts";
import { closedAttemptsLevel, tagLevel } from "../../../src/wire/feature-level.ts";
import { FrameSorter } from "./frame-sorter.ts";
import { wrap } from "./wrap.ts";

/** Enough for the round trips that close an attempt and repeat it, on any link that does not count as silent. */
const recoveryMs = 3000;
/** A longer time between two iterations is a pause of the process, which does not count. */
const iterationMsMax = 200;

const leaders = new Map<NodeId, WeakRef<Replica>>();

/** A member, and for how long nothing has kept it from its leader. */
class Origin {
  isStopped = false;
  /** The running time since the member first had its leader's whole log, in this term and on this connection. */
  reachedMs = 0;
  #reached: { readonly connection: unknown; readonly term: number } | undefined;
  #atMs = 0;

  constructor(readonly replica: Replica) {}

  get isInStep(): boolean {
    const { raft, driver } = this.replica;
    const leader = leaders.get(raft.leader)?.deref();
    if (leader?.raft.isLeader !== true || leader.raft.term !== raft.term) return false;
    return leader.level >= closedAttemptsLevel && driver.applied.index === leader.raft.getState().last.index;
  }

  iterationBegins(): void {
    const { raft, peers, clock, identity } = this.replica;
    if (raft.isLeader && leaders.get(identity.nodeId)?.deref() !== this.replica)
      leaders.set(identity.nodeId, new WeakRef(this.replica));
    const [connection, nowMs] = [peers.bulkTo(raft.leader), clock.monotonicMs()];
    const isOpen = connection?.health.verdict === "open";
    if (isOpen && this.#reached?.connection === connection && this.#reached.term === raft.term)
      this.reachedMs += Math.min(iterationMsMax, nowMs - this.#atMs);
    else
      [this.reachedMs, this.#reached] = [
        0,
        isOpen && this.isInStep ? { connection, term: raft.term } : undefined,
      ];
    this.#atMs = nowMs;
  }
}

const origins = new WeakMap<RequestProcessor, Origin>();

wrap(Node, "iterationBegins", function (this: Node, iterationBegins): void {
  origins.getOrInsertComputed(this.requests, () => new Origin(this.replica)).iterationBegins();
  iterationBegins.call(this);
});

wrap(RequestProcessor, "stop", function (stop): void {
  const origin = origins.get(this);
  if (origin !== undefined) origin.isStopped = true;
  stop.call(this);
});

wrap(RequestProcessor, "proposeOwn", function (proposeOwn, caller, command, bytes): void {
  const origin = origins.get(this);
  const isWrite =
    command.type === "put" || (command.type === "transaction" && !this.writes.isRead(command, bytes));
  if (origin !== undefined && isWrite && origin.replica.machine.featureLevel >= tagLevel) {
    const { clock, driver } = origin.replica;
    const deadlineMs = clock.monotonicMs() + caller.remainingMs;
    const [{ snapshots }, { unknown }, { vanishedCalls }] = [driver.meter, caller, FrameSorter];
    caller.unknown = (text: string): void => {
      if (!origin.isStopped && driver.meter.snapshots === snapshots) {
        assert(
          clock.monotonicMs() >= deadlineMs,
          `a write without a session fails only when its time is over: ${text}`,
        );
        assert(
          Math.min(origin.reachedMs, caller.remainingMs) < recoveryMs ||
            !origin.isInStep ||
            FrameSorter.vanishedCalls > vanishedCalls,
          `a write without a session does not fail once its member reaches the leader again: ${text}`,
        );
      }
      unknown.call(caller, text);
    };
  }
  proposeOwn.call(this, caller, command, bytes);
});
