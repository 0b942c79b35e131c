import { leaseBytesMaxFor, leaseBytesOf, leaseGrowthOf, onlyBeginsLeases } from "../kv/lease/lease-memory.ts";
import { Queue } from "../lib/queue.ts";
import { roundedSize } from "../lib/text.ts";
import type { Replica } from "../replica/replica.ts";
import type { LogCommand } from "../wire/log-command.ts";
import { operationsOf } from "../wire/work.ts";
import type { Problem } from "./command-limits.ts";

type Sources = Pick<Replica, "clock" | "driver" | "log" | "machine" | "memberMemory">;

/** New leases and their first keys may exceed the limit by this part. */
const beginningsPart = 1 / 32;
const logEveryMs = 60_000;

/**
 * Refuses new leases and leased keys, before the log, if the member with the least memory could not hold them. The end of a
 * lease cannot be refused, so its beginning is.
 */
export class LeaseAdmission {
  readonly #replica: Sources;
  /** What the proposed commands that are not applied yet may add. */
  readonly #inFlight = new Queue<{ readonly index: number; readonly bytes: number }>();
  #inFlightBytes = 0;
  #loggedAtMs = -Infinity;

  constructor(replica: Sources) {
    this.#replica = replica;
  }

  problemOf(command: LogCommand): Problem | undefined {
    const growth = this.#growthOf(command);
    if (growth === 0) return undefined;
    const { machine, driver, memberMemory, clock, log } = this.#replica;
    while ((this.#inFlight.first?.index ?? Infinity) <= driver.applied.index)
      this.#inFlightBytes -= this.#inFlight.shift()!.bytes;
    const bytes = leaseBytesOf(machine.leases) + growth;
    if (bytes + this.#inFlightBytes <= leaseBytesMaxFor(0)) return undefined;
    const smallest = memberMemory.smallest();
    if (smallest === undefined) return undecided;
    const bytesMax = leaseBytesMaxFor(smallest.bytes);
    const isBeginning =
      command.type === "transaction" && onlyBeginsLeases(operationsOf(command.transaction), machine.leases);
    const allowedBytes = bytesMax * (isBeginning ? 1 + beginningsPart : 1);
    if (bytes <= allowedBytes) return bytes + this.#inFlightBytes <= allowedBytes ? undefined : undecided;
    const text =
      `Cannot add a lease or a key with a lease: leases and their keys may take ${roundedSize(bytesMax)}, because ` +
      `${smallest.address} has ${roundedSize(smallest.bytes)} of memory; revoke leases, or give each member more memory`;
    if (clock.monotonicMs() - this.#loggedAtMs >= logEveryMs) {
      this.#loggedAtMs = clock.monotonicMs();
      log("warn", text);
    }
    // Clients of etcd would get ErrQuota without its text, and take it for a full disk.
    return { status: "ErrTooLarge", text };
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
