import { code, ownError } from "../../../etcd-format/errors.ts";
import { keyValueOf, showsLease } from "../../../etcd-format/translation.ts";
import { chunkBytes } from "../../../etcd-format/wire/chunk-pool.ts";
import { encode } from "../../../etcd-format/wire/encode.ts";
import type { Draft } from "../../../etcd-format/wire/messages.ts";
import { Selector } from "../../../kv/query-selector.ts";
import { assert } from "../../../lib/assert.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { ByteWriter } from "../../../lib/codec.ts";
import type { QueryReader } from "../../../service/query-reader.ts";
import { isOneKey } from "../../../wire/key-range.ts";
import type { Query } from "../../../wire/query.ts";
import type { GrpcCall } from "../call.ts";
import { tightConsumerBytes } from "../output-budget.ts";
import { RowEncoder } from "./row-encoder.ts";

type Sizes = readonly { readonly length: number }[];

/** A Range response up to this size is collected in memory in one pass. A larger one needs spare memory for that. */
const collectedBytesMax = 4 * 1024 * 1024;
/**
 * The limit of `collectedBytesMax` for a keys-only response. It is higher, because measuring one costs as much as reading
 * it.
 */
const collectedHeadsBytesMax = 16 * 1024 * 1024;
/** A larger list leaves in steps of this size. */
const stepBytes = 512 * 1024;
const responseBytesMax = 2 ** 31 - 1;

/** Returns a reader that closes when the call ends. */
export function openQuery(call: GrpcCall, query: Query, isStale: boolean): QueryReader {
  const reader = call.db.query(call, query, isStale);
  call.atEnd(() => reader.close());
  return reader;
}

export function answerRange(
  call: GrpcCall<"RangeResponse">,
  query: Query,
  isStale: boolean,
): Promise<Draft<"RangeResponse"> | undefined> {
  return isOneKey(query.range) && query.revision === 0
    ? ofOneKey(call, query, isStale)
    : sendList(call, query, isStale);
}

async function ofOneKey(
  call: GrpcCall,
  query: Query,
  isStale: boolean,
): Promise<Draft<"RangeResponse"> | undefined> {
  const key = query.range.start;
  const { revision, record } = await call.db.get(call, key, isStale);
  const header = call.header(revision);
  if (record === undefined) return { header };
  // When memory is tight, stream a large value like a list. Many gets are answered at once, before their memory is counted.
  if (record.value.length > tightConsumerBytes && call.budget.isTight) return sendList(call, query, isStale);
  const selector = new Selector(query);
  if (selector.wantsRecord) selector.add(key, record);
  const kvs = selector.finish().rows.map((row) => keyValueOf(key, row.record, showsLease(query)));
  return void call.send({ header, kvs, count: 1 });
}

/**
 * A message of gRPC begins with its length. So the rows that do not fit into memory are measured first, without their
 * values, and are then read again from the same state, as fast as the client takes them.
 */
async function sendList(call: GrpcCall<"RangeResponse">, query: Query, isStale: boolean): Promise<undefined> {
  const reader = openQuery(call, query, isStale);
  const rows = new RowEncoder(
    query,
    call.budget,
    query.reads === "records" ? collectedBytesMax : collectedHeadsBytesMax,
  );
  call.atEnd(() => rows.drop());
  rows.usesSpare = true;
  const isCollected = await reader.read(rows);
  rows.usesSpare = false;
  if (!isCollected) {
    // The collected rows stay, unless other calls have used up the spare memory.
    if (!call.budget.isTight && call.budget.spareBytes + rows.heldBytes > 0) reader.mark();
    else rows.drop();
    rows.needsValues = false;
    await reader.read(rows);
  }
  const restBytes = rows.totalBytes - rows.heldBytes;
  const head = call.encode({ header: call.header(reader.revision) });
  const tail = call.encode({ more: reader.hasMore, count: reader.count });
  beginResponse(call, [head, { length: rows.totalBytes }, tail]);
  call.write(head);
  if (rows.heldBytes > collectedBytesMax) await writeGradually(call, rows);
  for (const part of rows.take()) call.write(part);
  if (!isCollected) {
    reader.rewind();
    await writeRows(call, reader, rows, restBytes);
  }
  call.write(tail);
}

/**
 * Sends collected rows as fast as the client takes them, because the other answers of a connection wait behind a large
 * backlog. Returns early if memory is tight: the call could then wait for the memory that it holds itself.
 */
async function writeGradually(call: GrpcCall, rows: RowEncoder): Promise<void> {
  const memory = call.source.memory.reserve();
  try {
    while (rows.heldBytes > 0 && !call.budget.isTight) {
      memory.resize(rows.heldBytes);
      await call.room();
      for (const part of rows.take(stepBytes / chunkBytes)) call.write(part);
    }
  } finally {
    memory.release();
  }
}

export function beginResponse(call: GrpcCall, parts: Sizes): void {
  const bytes = sumOf(parts);
  if (bytes > responseBytesMax)
    throw ownError(
      code.resourceExhausted,
      `the response has ${bytes} bytes, and gRPC carries 2 GiB; give a limit`,
    );
  call.begin(bytes);
}

/** Sends rows that were measured before, as fast as the client takes them. */
export async function writeRows(
  call: GrpcCall,
  reader: QueryReader,
  rows: RowEncoder,
  measuredBytes: number,
): Promise<void> {
  Object.assign(rows, { needsValues: true, totalBytes: 0, bytesMax: stepBytes });
  for (; !(await reader.read(rows)); await call.room()) for (const part of rows.take()) call.write(part);
  assert(rows.totalBytes === measuredBytes, "a pinned state gives the same rows twice");
  for (const part of rows.take()) call.write(part);
}

export async function streamRange(
  call: GrpcCall<"RangeStreamResponse">,
  query: Query,
  isStale: boolean,
): Promise<void> {
  const reader = openQuery(call, query, isStale);
  const rows = new RowEncoder(query, call.budget, stepBytes);
  call.atEnd(() => rows.drop());
  for (; !(await reader.read(rows)); await call.room()) sendNested(call, rows.take());
  // Kubernetes stops reading at its limit, so the last rows must come with the revision and the count.
  const { revision, hasMore: more, count } = reader;
  sendNested(call, [...rows.take(), encode("RangeResponse", { header: call.header(revision), more, count })]);
}

/** Sends the parts of a RangeResponse as field 1 of a response. */
function sendNested(call: GrpcCall, parts: readonly Bytes[]): void {
  call.send({}, [nestedStart(0x0a, parts), ...parts]);
}

/** Returns the tag and the length of a field whose message has these parts. */
export function nestedStart(tag: number, parts: Sizes): Bytes {
  const start = new ByteWriter(16);
  start.u8(tag);
  start.varint(sumOf(parts));
  return start.view();
}

function sumOf(parts: Sizes): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}
