/** Divides a page of events into the responses of etcd's Watch, and encodes all that does not depend on the watch. */
import { keyValueOf } from "../../../etcd-format/translation.ts";
import { pooledBytesMin } from "../../../etcd-format/wire/chunk-pool.ts";
import { encode, encodePooled } from "../../../etcd-format/wire/encode.ts";
import type { Draft } from "../../../etcd-format/wire/messages.ts";
import { type Bytes, emptyBytes } from "../../../lib/bytes.ts";
import type { WatchPage } from "../../../service/watch/watcher.ts";
import type { PageEvent } from "../../../wire/history/watch-messages.ts";
import type { GrpcCall } from "../call.ts";

type Call = GrpcCall<"WatchResponse">;

/** Encoded events, and the encoded header of their response. Unless `isWhole`, their last revision has more. */
export interface Batch {
  readonly header: Bytes;
  readonly part: Bytes;
  readonly revision: number;
  readonly isWhole: boolean;
}

/** Watches with the same selection get the same page, which is encoded once for each term. */
const encodedPages = new WeakMap<WatchPage, { readonly term: number; readonly batches: readonly Batch[] }>();
/** Most clients of gRPC take messages of up to 4 MiB, and one event may have 3. */
const batchBytes = 512 * 1024;

/** `isShared` says whether other watches may get this page, too. */
export function batchesOf(page: WatchPage, call: Call, isShared: boolean): readonly Batch[] {
  const { term } = call.db;
  const encoded = encodedPages.get(page);
  // Patroni takes a header with an earlier term for a sign of a stale member.
  if (encoded?.term === term) return encoded.batches;
  const batches = divide(page, call, isShared);
  if (isShared) encodedPages.set(page, { term, batches });
  return batches;
}

/** Ends a revision that has turned out to have no more events for a watch. */
export function closingBatchOf(revision: number, call: Call): Batch {
  return { header: headerOf(revision, call), part: emptyBytes, revision, isWhole: true };
}

/** As in etcd, a watcher that keeps up gets one revision in each response. go-micro reads only a response's first event. */
function divide({ events, upTo, isRecent }: WatchPage, call: Call, isShared: boolean): Batch[] {
  const batches: Batch[] = [];
  let [start, bytes, revisionBytes] = [0, 0, 0];
  for (const [at, { key, revision, record, previous }] of events.entries()) {
    const eventBytes = 2 * key.length + (record?.value.length ?? 0) + (previous?.value.length ?? 0);
    bytes += eventBytes;
    revisionBytes = eventBytes + (events[at - 1]?.revision === revision ? revisionBytes : 0);
    const next = events[at + 1]?.revision;
    const isLastWhole = revision <= upTo && (next === undefined || next > upTo);
    // A revision is divided only if it is large by itself.
    const isFull = bytes >= batchBytes && (next !== revision || revisionBytes >= batchBytes);
    if (next !== undefined && !isLastWhole && !isFull && !(isRecent && next !== revision)) continue;
    const encodeEvents = isShared || bytes < pooledBytesMin ? encode : encodePooled;
    const reported = isLastWhole && !isRecent ? upTo : revision;
    batches.push({
      header: headerOf(reported, call),
      part: encodeEvents("WatchResponse", { events: events.slice(start, at + 1).map(eventOf) }),
      revision: reported,
      isWhole: revision <= upTo && next !== revision,
    });
    [start, bytes] = [at + 1, 0];
  }
  return batches;
}

function headerOf(revision: number, call: Call): Bytes {
  return call.encode({ header: call.header(revision) });
}

function eventOf({ key, revision, record, previous }: PageEvent): Draft<"Event"> {
  const prevKv = previous && keyValueOf(key, previous);
  return record === undefined
    ? { type: 1, kv: { key, modRevision: revision }, prevKv }
    : { kv: keyValueOf(key, record), prevKv };
}
