import type { LogCommand } from "../kv/command.ts";
import { leaseBytesMaxFor, leaseBytesOf, leaseGrowthOf } from "../kv/lease/lease-memory.ts";
import { Queue } from "../lib/queue.ts";
import { roundedSize } from "../lib/text.ts";
import type { Replica } from "../replica/replica.ts";
import type { Problem } from "./command-limits.ts";

/**
 * Refuses new leases and leased keys, before the log, if the member with the least memory could not hold them. The end of a
 * lease cannot be refused, so its beginning is.
 */
export class LeaseAdmission {
  readonly #replica: Replica;
  /** What the proposed commands that are not applied yet may add. */
  readonly #inFlight = new Queue<{ readonly index: number; readonly bytes: number }>();
  #inFlightBytes = 0;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  problemOf(command: LogCommand): Problem | undefined {
    const growth = this.#growthOf(command);
    if (growth === 0) return undefined;
    const { machine, driver, memberMemory } = this.#replica;
    while ((this.#inFlight.first?.index ?? Infinity) <= driver.applied.index)
      this.#inFlightBytes -= this.#inFlight.shift()!.bytes;
    const bytes = leaseBytesOf(machine.leases) + growth;
    if (bytes + this.#inFlightBytes <= leaseBytesMaxFor(0)) return undefined;
    const smallest = memberMemory.smallest();
    if (smallest === undefined) return undecided;
    const bytesMax = leaseBytesMaxFor(smallest.bytes);
    if (bytes <= bytesMax) return bytes + this.#inFlightBytes <= bytesMax ? undefined : undecided;
    // Clients of etcd would get ErrQuota without its text, and take it for a full disk.
    return {
      status: "ErrTooLarge",
      text:
        `Cannot add a lease or a key with a lease: leases and their keys may take ${roundedSize(bytesMax)}, because ` +
        `${smallest.address} has ${roundedSize(smallest.bytes)} of memory; revoke leases, or give each member more memory`,
    };
  }

  proposed(index: number, command: LogCommand): void {
    const bytes = this.#growthOf(command);
    if (bytes === 0) return;
    this.#inFlight.push({ index, bytes });
    this.#inFlightBytes += bytes;
  }

  lostLeadership(): void {
    this.#inFlight.clear();
    this.#inFlightBytes = 0;
  }

  #growthOf(command: LogCommand): number {
    return command.type === "transaction"
      ? leaseGrowthOf(command.transaction, this.#replica.machine.leases)
      : 0;
  }
}

const undecided: Problem = {
  status: "ErrBusy",
  text: "The leader does not know yet whether the members have memory for more leases; try again in a moment",
};
