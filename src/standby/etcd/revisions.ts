/** Turns the events of etcd into changes of a standby. */

import { leaseOf } from "../../etcd-format/translation.ts";
import { decode } from "../../etcd-format/wire/decode.ts";
import { wireType } from "../../etcd-format/wire/layouts.ts";
import type { Message } from "../../etcd-format/wire/messages.ts";
import { messages } from "../../etcd-format/wire/schema.ts";
import { type Bytes, compareBytes, keyAsMapKey, toUtf8 } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { ByteReader, DecodeError } from "../../lib/codec.ts";
import type { StateChange } from "../../wire/history/state-change.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { counted } from "./member-link.ts";

export type KeyChange = Extract<StateChange, { readonly kind: "put" | "delete" }>;

/** All changes of one revision, with each key at most once. */
export interface WholeRevision {
  readonly revision: number;
  readonly changes: readonly KeyChange[];
}

const eventsTag = messages.WatchResponse.events[0] * 8 + wireType.delimited;
/** A long revision lets the event loop run after this many events. */
const eventsPerStep = 1024;
/** A digest keeps the hash of the deletions below this number, and a 32-bit hash of the puts above it. */
const deletionsRange = 2 ** 20;
const digestedDeletionsMax = 1024;

export function recordOf({
  value,
  createRevision,
  modRevision,
  version,
  lease,
}: Message<"KeyValue">): KeyRecord {
  const record = {
    value,
    created: counted(createRevision),
    modified: counted(modRevision),
    count: counted(version),
  };
  return lease === 0n ? record : { ...record, lease: leaseOf(lease) };
}

/** Converts an event. An event does not carry the TTL of its lease; the TTL comes later, with the list of leases. */
export function changeOfEvent(isDeletion: boolean, kv: Message<"KeyValue">): KeyChange {
  const { key } = kv;
  return isDeletion
    ? { kind: "delete", key }
    : { kind: "put", key, record: recordOf(kv), ttlMs: 0, isPinned: false };
}

/**
 * Splits a WatchResponse before its events, which come last. There may be millions of events, which are decoded in steps.
 */
export function splitResponse(bytes: Bytes): {
  readonly head: Message<"WatchResponse">;
  readonly events: Bytes;
} {
  let at = 0;
  const skipNumber = (): number => {
    let number = 0;
    for (let scale = 1; at < bytes.length; scale *= 128) {
      number += (bytes[at]! & 0x7f) * scale;
      if (bytes[at++]! < 0x80) break;
    }
    return number;
  };
  while (at < bytes.length && bytes[at] !== eventsTag) {
    const isDelimited = skipNumber() % 8 === wireType.delimited;
    const length = skipNumber();
    if (isDelimited) at += length;
  }
  return { head: decode("WatchResponse", bytes.subarray(0, at)), events: bytes.subarray(at) };
}

/** One change of a key, with its revision. */
export type KeyEvent = readonly [revision: number, change: KeyChange];

function eventOf(reader: ByteReader): KeyEvent {
  if (reader.u8() !== eventsTag) throw new DecodeError("a field follows the events");
  const { type, kv } = decode("Event", reader.bytes());
  if (kv === undefined) throw new DecodeError("an event has no key");
  return [counted(kv.modRevision), changeOfEvent(type !== 0, kv)];
}

export function firstRevisionIn(events: Bytes): number {
  return eventOf(new ByteReader(events))[0];
}

/** Yields the revisions in the events of one response, and undefined between the steps of a long revision. */
export function revisionsIn(events: Bytes): Generator<WholeRevision | undefined, void> {
  const reader = new ByteReader(events);
  return wholeRevisions(() => (reader.remaining > 0 ? eventOf(reader) : undefined));
}

/** Like `revisionsIn`, for the events that `next` returns until it returns undefined. */
export function* wholeRevisions(
  next: () => KeyEvent | undefined,
): Generator<WholeRevision | undefined, void> {
  let revision = 0;
  let changes: KeyChange[] = [];
  let isAscending = true;
  for (let event = next(); event !== undefined; event = next()) {
    const [own, change] = event;
    if (own !== revision && changes.length > 0) {
      yield { revision, changes: isAscending ? changes : yield* lastOfEachKey(changes) };
      changes = [];
      isAscending = true;
    }
    revision = own;
    isAscending &&= changes.length === 0 || compareBytes(changes.at(-1)!.key, change.key) < 0;
    if (changes.push(change) % eventsPerStep === 0) yield undefined;
  }
  if (changes.length > 0) yield { revision, changes: isAscending ? changes : yield* lastOfEachKey(changes) };
}

/** Keeps each key's last change. An etcd transaction can put and delete a key, but kvraft has one version per revision. */
export function* lastOfEachKey(changes: readonly KeyChange[]): Generator<undefined, KeyChange[]> {
  const seen = new Set<string>();
  const kept: KeyChange[] = [];
  for (let at = changes.length - 1; at >= 0; at--) {
    const change = changes[at]!;
    if (seen.size < seen.add(keyAsMapKey(change.key)).size) kept.push(change);
    if (at % eventsPerStep === eventsPerStep - 1) yield undefined;
  }
  return kept.reverse();
}

/** Returns a checksum of a revision's changes. The result is 0 for no changes, and a digest of 0 means unknown. */
export function digestOf(changes: readonly KeyChange[]): number {
  let [puts, deletions, deletionCount] = [0, 0, 0];
  for (const change of changes) {
    if (change.kind === "put") {
      const { value, created, count, lease } = change.record;
      const life = toUtf8(`${change.key.length} ${created} ${count} ${lease}`);
      puts = crc32(value, crc32(change.key, crc32(life, puts)));
    } else if (++deletionCount <= digestedDeletionsMax) deletions = crc32(change.key, deletions);
  }
  return puts * deletionsRange + ((deletions + deletionCount) % deletionsRange);
}

/** Returns the part of a digest that survives a compaction at its revision, where etcd before 3.6 drops the deletions. */
export function putsOfDigest(digest: number): number {
  return Math.floor(digest / deletionsRange);
}
