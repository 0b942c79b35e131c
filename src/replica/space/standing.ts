/** Compares the members' disks, to decide whether a member that cannot write holds up the cluster or is left behind. */
import type { DiskStatus, FileSystemStatus } from "../../api/status.ts";
import { isEqualTo } from "./budget.ts";

/** Another member that writes to the same file system. */
export interface Sharer {
  readonly heldBytes: number;
  /** Whether it has applied entries that this member has not. */
  readonly isAhead: boolean;
}

/** Returns what a member's log and live table files take on one of its file systems. */
export function heldBytesOn(
  holds: FileSystemStatus["holds"],
  usage: Pick<DiskStatus, "logBytes" | "storeBytes">,
): number {
  return (holds === "store" ? 0 : usage.logBytes) + (holds === "log" ? 0 : usage.storeBytes);
}

/**
 * Returns a member's share of the free space. Members on one file system write the same bytes, so they get equal shares.
 * What a member that is ahead holds beyond this one counts as drawn in advance. Otherwise a lagging member could lack the
 * space to catch up, while the others keep their logs until it has.
 */
export function shareOf(freeBytes: number, heldBytes: number, sharers: readonly Sharer[]): number {
  let drawnBytes = 0;
  for (const sharer of sharers) if (sharer.isAhead) drawnBytes += Math.max(0, sharer.heldBytes - heldBytes);
  return Math.min(freeBytes, Math.floor((freeBytes + drawnBytes) / (1 + sharers.length)));
}

/** Whether no deletion can help this member, because it cannot write, or has no space for the merge afterwards. */
export function cannotFreeSpace({ waits, missingBytes }: DiskStatus): boolean {
  return waits !== undefined || missingBytes !== undefined;
}

/**
 * Returns what `other` offers for the same purpose as the file system `own`. Undefined if it is the same one: there a
 * member that lags has a smaller part only because the others have written first.
 */
export function offerBeside(
  own: Pick<FileSystemStatus, "holds" | "id">,
  other: DiskStatus,
): number | undefined {
  const system = other.fileSystems.at(own.holds === "log" ? -1 : 0);
  return system?.id === own.id ? undefined : (system?.offeredBytes ?? Infinity);
}

/**
 * Whether the member with the disk `other` could clearly go on where the one with `own` cannot. The unfinished files of a
 * merge make a disk look smaller, by at most its reserve. A decision that `isFinal` allows for that.
 */
export function hasClearlyMore(other: DiskStatus, own: DiskStatus, isFinal = false): boolean {
  if (cannotFreeSpace(other)) return false;
  const [scarcest] = own.fileSystems.toSorted((a, b) => a.writableBytes - b.writableBytes);
  const offeredBytes = scarcest === undefined ? Infinity : offerBeside(scarcest, other);
  // On one file system, members differ only by the quota of a user or a project, which stops a write that has space.
  if (offeredBytes === undefined)
    return own.waits !== undefined && scarcest!.writableBytes > 0 && !other.isFull;
  // A full disk helps only with a real reserve. If all disks are taken, the few blocks that come and go must move no leader.
  const hasReserve = other.fileSystems.every(({ freeBytes, totalBytes }) => freeBytes >= totalBytes / 64);
  if (cannotFreeSpace(own)) return other.isFull !== true || hasReserve;
  if (other.isFull || scarcest === undefined) return false;
  return !isEqualTo(offeredBytes)(scarcest.offeredBytes + (isFinal ? scarcest.reservedBytes : 0));
}
