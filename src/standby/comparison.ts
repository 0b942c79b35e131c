import type { RecordPage } from "../api/calls/standby.ts";
import { ServiceError } from "../api/service-error.ts";
import { type Bytes, compareBytes, equalBytes, successorOf } from "../lib/bytes.ts";
import type { ComparedRange, DifferingKey } from "../lib/standby-status.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import type { RangeRead } from "../wire/range-read.ts";
import type { StandbyHost } from "./host.ts";
import { otherIdentity, SourceError, type StandbySource } from "./source.ts";

const pageBytes = 1024 * 1024;
/** The approximate size of a row without its key and value. */
const rowBytes = 32;
const namedKeysMax = 100;

/** Reads about a megabyte of this member's records. */
export async function readRecordPage(host: StandbyHost, revision: number, start: Bytes): Promise<RecordPage> {
  const rows: RecordPage["rows"][number][] = [];
  const keys = { start, end: undefined };
  let read: RangeRead | undefined = {
    reads: "records",
    isReverse: false,
    revision,
    limit: 0,
    bytesMax: 0,
    keys,
  };
  for (let bytes = 0; read !== undefined && bytes < pageBytes;) {
    const page = await host.range(read);
    for (const { key, record } of page.rows) {
      rows.push({ key, record: record! });
      bytes += rowBytes + key.length + record!.value.length;
    }
    read = page.next;
  }
  return { rows, next: read && successorOf(rows.at(-1)!.key) };
}

/**
 * Compares the records of the standby and its source from the key `start` on, as far as one page of each cluster reaches. If
 * `wanted` is 0, the comparison uses the standby's current revision.
 */
export function compareRecords(
  host: StandbyHost,
  source: StandbySource,
  wanted: number,
  start: Bytes,
): Promise<ComparedRange> {
  const revision = wanted || host.replica.machine.revision;
  return compareWith(host, readSource(host, source, revision, start, wanted === 0), revision, start);
}

/** Compares this member's records with `page`, which holds the other cluster's records from the key `start` on. */
export async function compareWith(
  host: StandbyHost,
  page: Promise<RecordPage>,
  revision: number,
  start: Bytes,
): Promise<ComparedRange> {
  const [theirs, ours] = await Promise.all([page, readRecordPage(host, revision, start)]);
  const [next] = [theirs.next, ours.next].filter((key) => key !== undefined).sort(compareBytes);
  const within = ({ rows }: RecordPage): RecordPage["rows"] =>
    next === undefined ? rows : rows.filter(({ key }) => compareBytes(key, next) < 0);
  const rows = within(theirs);
  const differing = [...differencesOf(rows, within(ours))];
  return {
    revision,
    keys: rows.length,
    bytes: rows.reduce((sum, { key, record }) => sum + key.length + record.value.length, 0),
    differingCount: differing.length,
    differing: differing.slice(0, namedKeysMax),
    ...(next && { next }),
  };
}

async function readSource(
  host: StandbyHost,
  source: StandbySource,
  revision: number,
  start: Bytes,
  isFirst: boolean,
): Promise<RecordPage> {
  try {
    const { other } = host.replica.machine.role;
    const state = isFirst ? await source.describe() : undefined;
    if (state !== undefined && other !== undefined && state.clusterId !== other.clusterId)
      throw otherIdentity(other.address, state.clusterId, other.clusterId);
    return await source.page(revision, start);
  } catch (error) {
    if (!(error instanceof SourceError)) throw error;
    throw new ServiceError(error.isCompacted ? "ErrCompacted" : "ErrStandby", error.message);
  }
}

function* differencesOf(theirs: RecordPage["rows"], ours: RecordPage["rows"]): Generator<DifferingKey> {
  let at = 0;
  for (const { key, record } of theirs) {
    for (; at < ours.length && compareBytes(ours[at]!.key, key) < 0; at++)
      yield { key: ours[at]!.key, difference: "extra" };
    const own = at < ours.length && equalBytes(ours[at]!.key, key) ? ours[at++]!.record : undefined;
    const difference = own === undefined ? "missing" : differenceOf(record, own);
    if (difference !== undefined) yield { key, difference };
  }
  for (const { key } of ours.slice(at)) yield { key, difference: "extra" };
}

function differenceOf(one: KeyRecord, other: KeyRecord): DifferingKey["difference"] | undefined {
  if (!equalBytes(one.value, other.value)) return "value";
  if (one.created !== other.created || one.modified !== other.modified || one.count !== other.count)
    return "revisions";
  if (one.lease !== other.lease) return "lease";
  return one.expires === other.expires ? undefined : "expiry";
}
