import { userKey, userKeysEnd } from "../kv/keys.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { Index } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { tombstoneFactor } from "../replica/space/budget.ts";
import type { StoredBytes } from "../replica/space/disk-space.ts";
import { orZeroIfCorrupt } from "../replica/space/usage-gauge.ts";
import { workOf } from "../wire/command-facts.ts";
import type { LogCommand } from "../wire/log-command.ts";
import { changedBytesMax } from "../wire/state-limits.ts";
import type { Transaction } from "../wire/transaction/transaction.ts";
import type { Work } from "../wire/work.ts";
import { operationsOf } from "../wire/work.ts";
import type { Problem } from "./command-limits.ts";
import { longestNameOf, nameBytesOf, writesFromState } from "./needs-space.ts";
import { freeingSpace } from "./request-context.ts";

type Sources = Pick<Replica, "clusterSpace" | "driver" | "space" | "store" | "time">;

/** Smaller values are not worth tracking until they are applied. */
const trackedBytesMin = 4096;

const noSpaceAtVoters: Problem = {
  status: "ErrQuota",
  text: "The disks of the other voters have no space for this command; change less at a time, or delete keys and compact",
};

/** Takes the disk space for the commands that a leader is about to propose. */
export class SpaceAdmission {
  readonly #replica: Sources;
  /** The largest value that a key may get from the entries up to `index`. The store does not show it yet. */
  readonly #unapplied = { bytes: 0, index: 0 };

  constructor(replica: Sources) {
    this.#replica = replica;
  }

  /** Takes the space for a command of this size, or returns why there is none. */
  problemOf(command: LogCommand, bytes: number): Problem | undefined {
    const { space, time, clusterSpace } = this.#replica;
    const work = workOf(command, time.wallMs);
    const { smallerVoters } = clusterSpace;
    const nameBytes = nameBytesOf(command);
    const isIndirect = command.type === "transaction" && writesFromState(command) && space.needsStoredBytes;
    const stored = isIndirect ? this.#storedBytesOf(command.transaction, work) : undefined;
    const storedBytes = (stored?.keptBytes ?? 0) + (stored?.tombstoneBytes ?? 0);
    // New data is in the log and in the store for a while.
    const dataBytes = work === "data" ? bytes + tombstoneFactor * (bytes + nameBytes) : 0;
    const votersBytes = smallerVoters.areNeeded ? dataBytes + tombstoneFactor * storedBytes : 0;
    const atVoters =
      votersBytes > 0 ? smallerVoters.verdictOn(work === "data" ? work : "deletion", votersBytes) : "now";
    if (atVoters !== "now") return atVoters === "soon" ? freeingSpace : noSpaceAtVoters;
    const verdict = space.admit(work, bytes, nameBytes, longestNameOf(command), stored);
    if (verdict === "now") return void smallerVoters.admitted(votersBytes);
    const text = clusterSpace.refusalOf(work, verdict);
    return text === undefined ? freeingSpace : { status: "ErrQuota", text };
  }

  /** Called when a command of this size is in the log. */
  proposed(index: Index, bytes: number): void {
    if (bytes < trackedBytesMin) return;
    this.#unapplied.bytes = Math.max(bytes, this.#unappliedBytes);
    this.#unapplied.index = index;
  }

  lostLeadership(): void {
    this.#unapplied.index = 0;
  }

  get #unappliedBytes(): number {
    return this.#unapplied.index > this.#replica.driver.applied.index ? this.#unapplied.bytes : 0;
  }

  #storedBytesOf(transaction: Transaction, work: Work): StoredBytes {
    const { store, space } = this.#replica;
    const ranges: { start: Bytes; limit: Bytes }[] = [];
    let keptBytes = 0;
    for (const each of operationsOf(transaction))
      if (each.type === "delete-range" || each.type === "clear") {
        const { start, end } = each.range;
        ranges.push({ start: userKey(start), limit: end === undefined ? userKeysEnd : userKey(end) });
      } else if (each.type === "put" && each.value === undefined && work === "data")
        keptBytes += Math.max(
          this.#unappliedBytes,
          orZeroIfCorrupt(() => store.getHead(userKey(each.key))?.valueBytes ?? 0),
        );
    const skipsLookup = ranges.length > 0 && space.fitsAnyDeletion;
    return {
      keptBytes: Math.min(keptBytes, changedBytesMax),
      tombstoneBytes: skipsLookup ? undefined : orZeroIfCorrupt(() => store.tombstoneBytesOf(ranges)),
    };
  }
}
