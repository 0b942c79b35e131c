import { leaseBytesMaxFor, leaseBytesOf } from "../kv/lease/lease-memory.ts";
import type { UsedParts } from "./member-parts.ts";

const askEveryMs = 2_000;

/** Tests lower these limits. */
export const idempotencyLimits = { bytesMin: 32 * 1024 * 1024, bytesMax: 160 * 1024 * 1024 };

/** Returns how many bytes of idempotency keys a member can hold. */
export function idempotencyBytesMaxFor(memoryBytes: number): number {
  return Math.min(Math.max(memoryBytes / 8, idempotencyLimits.bytesMin), idempotencyLimits.bytesMax);
}

type Neighbours = UsedParts<"env" | "clock" | "identity" | "raft" | "machine" | "members" | "reports">;

/** Tells a leader the memory limits of the members. It asks them only while leases or idempotency keys need much. */
export class MemberMemory {
  readonly #replica: Neighbours;

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  /** Returns the member with the least memory, or undefined while the members are being asked. */
  smallest(): { readonly address: string; readonly bytes: number } | undefined {
    const { identity, members, env, reports } = this.#replica;
    this.#refresh();
    if (!members.others.every(({ nodeId }) => reports.wasAsked(nodeId, 2 * askEveryMs))) return undefined;
    let [smallest, bytes] = [identity.nodeId, env.memory?.limitBytes() ?? Infinity];
    for (const [id, { memoryLimitBytes = Infinity }] of reports.all)
      if (memoryLimitBytes < bytes) [smallest, bytes] = [id, memoryLimitBytes];
    return { address: members.addressOf(smallest), bytes };
  }

  tick(): void {
    const { machine, raft } = this.#replica;
    const matters =
      leaseBytesOf(machine.leases) > leaseBytesMaxFor(0) / 2 ||
      machine.idempotencyKeys.bytes > idempotencyBytesMaxFor(0) / 4;
    if (raft.isLeader && matters) this.#refresh();
  }

  #refresh(): void {
    const { clock, members, reports } = this.#replica;
    for (const { nodeId } of members.others) reports.refresh(nodeId, askEveryMs, clock.monotonicMs());
  }
}
