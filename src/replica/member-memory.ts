import type { Clock } from "../env/clock.ts";
import { leaseBytesMaxFor, leaseBytesOf } from "../kv/lease/lease-memory.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { NodeId } from "../raft/types.ts";
import type { KnownMembers } from "./members/known-members.ts";

const askEveryMs = 2_000;

export interface MemberMemoryOptions {
  readonly clock: Clock;
  readonly nodeId: NodeId;
  readonly machine: Pick<StateMachine, "leases">;
  readonly members: Pick<KnownMembers, "others" | "addressOf">;
  readonly isLeader: () => boolean;
  readonly ownBytes: () => number;
  /** Resolves to undefined if the member does not answer, or runs a release before 0.11.0. */
  readonly ask: (nodeId: NodeId) => Promise<number | undefined>;
}

/** Tells a leader the memory limits of the members. It asks them only while the leases are large enough to matter. */
export class MemberMemory {
  readonly #options: MemberMemoryOptions;
  /** The last answer of each member. One that is down keeps it, because it must be able to start again. */
  #bytes = new Map<NodeId, number>();
  #isCurrent = false;
  #dueMs = 0;

  constructor(options: MemberMemoryOptions) {
    this.#options = options;
  }

  /** Returns the member with the least memory, or undefined while the members are being asked. */
  smallest(): { readonly address: string; readonly bytes: number } | undefined {
    this.#askIfDue();
    if (!this.#isCurrent) return undefined;
    const { nodeId, members, ownBytes } = this.#options;
    let [smallest, bytes] = [nodeId, ownBytes()];
    for (const [id, told] of this.#bytes) if (told < bytes) [smallest, bytes] = [id, told];
    return { address: members.addressOf(smallest), bytes };
  }

  tick(): void {
    const { clock, machine, isLeader } = this.#options;
    if (isLeader() && leaseBytesOf(machine.leases) > leaseBytesMaxFor(0) / 2) this.#askIfDue();
    else if (this.#isCurrent && clock.monotonicMs() >= this.#dueMs) this.#isCurrent = false;
  }

  #askIfDue(): void {
    if (this.#options.clock.monotonicMs() >= this.#dueMs) void this.#askAll();
  }

  async #askAll(): Promise<void> {
    const { clock, members, ask } = this.#options;
    this.#dueMs = Infinity;
    const answers = await Promise.all(
      members.others.map(async ({ nodeId }): Promise<[NodeId, number]> => {
        return [nodeId, (await ask(nodeId)) ?? this.#bytes.get(nodeId) ?? Infinity];
      }),
    );
    this.#bytes = new Map(answers);
    this.#isCurrent = true;
    this.#dueMs = clock.monotonicMs() + askEveryMs;
  }
}
