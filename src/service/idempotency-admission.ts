import { roundedSize } from "../lib/text.ts";
import { idempotencyBytesMaxFor } from "../replica/member-memory.ts";
import type { Replica } from "../replica/replica.ts";
import type { LogCommand } from "../wire/log-command.ts";
import { idempotencyLifeMs } from "../wire/state-limits.ts";
import type { Problem } from "./command-limits.ts";

type Sources = Pick<Replica, "machine" | "memberMemory" | "time">;

/** Whether the command repeats a request that was applied, so that no limit on new data concerns it. */
export function isRepeat(
  { machine, time }: Sources,
  { idempotency }: LogCommand,
  principal: number,
): boolean {
  return (
    idempotency !== undefined &&
    machine.idempotencyKeys.answerTo(idempotency, principal, time.leaseMs) !== undefined
  );
}

/**
 * Refuses a new idempotency key, before the log, if its user has as many bytes of keys as are still free. So one user can
 * take half of the table, and the others always find room.
 */
export function idempotencyProblemOf(
  { machine, memberMemory, time }: Sources,
  command: LogCommand,
  principal: number,
): Problem | undefined {
  if (command.idempotency === undefined) return undefined;
  const keys = machine.idempotencyKeys;
  const claimedBytes = keys.bytes + keys.bytesOf(principal);
  // Only a command removes expired keys, so a full table must admit one.
  if (claimedBytes < idempotencyBytesMaxFor(0) || keys.hasExpired(time.leaseMs)) return undefined;
  const smallest = memberMemory.smallest();
  if (smallest === undefined)
    return { status: "ErrBusy", text: "The leader asks the members for their memory; try again in a moment" };
  if (claimedBytes < idempotencyBytesMaxFor(smallest.bytes)) return undefined;
  const text =
    `Cannot remember another Idempotency-Key: the user's keys of the last ${idempotencyLifeMs / 60_000} minutes take ` +
    `${roundedSize(keys.bytesOf(principal))}, which is the limit; try again later, and leave the header out of writes ` +
    "that are safe to repeat";
  return { status: "ErrKeyLimit", text };
}
