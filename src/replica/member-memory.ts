import { leaseBytesMaxFor, leaseBytesOf } from "../kv/lease/lease-memory.ts";
import type { NodeId } from "../raft/types.ts";
import type { MemberParts } from "./member-parts.ts";
import { askStatus } from "./peers/ask-status.ts";

const askEveryMs = 2_000;

/** Tells a leader the memory limits of the members. It asks them only while the leases are large enough to matter. */
export class MemberMemory {
  readonly #replica: MemberParts;
  /** The last answer of each member. One that is down keeps it, because it must be able to start again. */
  #bytes = new Map<NodeId, number>();
  #isCurrent = false;
  #dueMs = 0;

  constructor(replica: MemberParts) {
    this.#replica = replica;
  }

  /** Returns the member with the least memory, or undefined while the members are being asked. */
  smallest(): { readonly address: string; readonly bytes: number } | undefined {
    this.#askIfDue();
    if (!this.#isCurrent) return undefined;
    const { identity, members, env } = this.#replica;
    let [smallest, bytes] = [identity.nodeId, env.memory?.limitBytes() ?? Infinity];
    for (const [id, told] of this.#bytes) if (told < bytes) [smallest, bytes] = [id, told];
    return { address: members.addressOf(smallest), bytes };
  }

  tick(): void {
    const { clock, machine, raft } = this.#replica;
    if (raft.isLeader && leaseBytesOf(machine.leases) > leaseBytesMaxFor(0) / 2) this.#askIfDue();
    else if (this.#isCurrent && clock.monotonicMs() >= this.#dueMs) this.#isCurrent = false;
  }

  #askIfDue(): void {
    if (this.#replica.clock.monotonicMs() >= this.#dueMs) void this.#askAll();
  }

  async #askAll(): Promise<void> {
    const { clock, members, peers } = this.#replica;
    this.#dueMs = Infinity;
    const answers = await Promise.all(
      members.others.map(async ({ nodeId }): Promise<[NodeId, number]> => {
        // A release before 0.11.0 does not report its limit.
        const status = await askStatus(peers, nodeId);
        return [nodeId, status?.memoryLimitBytes ?? this.#bytes.get(nodeId) ?? Infinity];
      }),
    );
    this.#bytes = new Map(answers);
    this.#isCurrent = true;
    this.#dueMs = clock.monotonicMs() + askEveryMs;
  }
}
