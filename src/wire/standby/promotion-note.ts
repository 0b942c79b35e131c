/**
 * Level 8 has no field for a cluster's last promotion, so the role record keeps it in the first four of its withdrawn ids:
 *
 *     note := checksum id, predecessor id, revision id, wallMs id
 *
 * Version 0.9.0 takes these for aborted attempts, which does no harm, and passes them on. The checksum tells a note from
 * such attempts. It covers the kind of the promotion, and the epoch, so a change of the role by 0.9.0 invalidates the note.
 */
import { toUtf8 } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";

export interface PromotionNote {
  readonly isForced: boolean;
  /** The id of the cluster that this one has replaced. */
  readonly predecessor: string;
  /** The last revision before the promotion. */
  readonly revision: number;
  readonly wallMs: number;
}

export const noteIds = 4;

export function encodeNote(
  { isForced, predecessor, revision, wallMs }: PromotionNote,
  epoch: number,
): string[] {
  const fields = [predecessor, hex(revision, 16), hex(wallMs, 16)];
  return [checksumOf(fields, isForced, epoch), ...fields];
}

/** Returns undefined if `ids` do not begin with a note of this epoch. */
export function decodeNote(ids: readonly string[], epoch: number): PromotionNote | undefined {
  if (ids.length < noteIds) return undefined;
  const fields = ids.slice(1, noteIds);
  const isForced = [false, true].find((each) => checksumOf(fields, each, epoch) === ids[0]);
  const [revision, wallMs] = [Number.parseInt(fields[1]!, 16), Number.parseInt(fields[2]!, 16)];
  if (isForced === undefined || !Number.isSafeInteger(revision) || !Number.isSafeInteger(wallMs))
    return undefined;
  return { isForced, predecessor: fields[0]!, revision, wallMs };
}

/** The id of the fence that an old primary sets on itself after the forced promotion of `clusterId` in `epoch`. */
export function selfFenceId(clusterId: string, epoch: number): string {
  const half = digest(`${clusterId} ${epoch}`);
  return half + digest(`${half} ${clusterId}`);
}

/** Tells such a fence from that of a planned promotion, without knowing the epoch. */
export function isSelfFenceId(id: string, clusterId: string): boolean {
  return id.slice(8) === digest(`${id.slice(0, 8)} ${clusterId}`);
}

/**
 * The id by which a primary's withdrawn ids record `standby detach`. It covers the epoch, so any change of the role ends the
 * detachment, also under an older release.
 */
export function detachmentId(epoch: number): string {
  return `de7ac4ed${digest(`${epoch}`)}`;
}

/**
 * The id by which a primary's withdrawn ids record that its forced promotion, which began `epoch`, was a failover and no
 * drill. It is no part of the note, because the stored notes have a checksum without it.
 */
export function failoverId(epoch: number): string {
  return `fa110fe4${digest(`${epoch}`)}`;
}

const splitBrainPrefix = "5b117b4a";

/** The id by which a primary's withdrawn ids record that its report of a split brain is about the cluster `clusterId`. */
export function splitBrainId(clusterId: string): string {
  return splitBrainPrefix + digest(clusterId);
}

export function isSplitBrainId(id: string): boolean {
  return id.startsWith(splitBrainPrefix);
}

function checksumOf(fields: readonly string[], isForced: boolean, epoch: number): string {
  return digest(`${isForced} ${epoch} ${fields}`) + digest(`${fields} ${epoch} ${isForced}`);
}

function digest(text: string): string {
  return hex(crc32(toUtf8(text)), 8);
}

function hex(number: number, digits: number): string {
  return number.toString(16).padStart(digits, "0");
}
