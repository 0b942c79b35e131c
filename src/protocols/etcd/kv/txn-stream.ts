/** Sends the response to a Txn that only reads as that to a large Range: measured first, and then at its client's pace. */

import { encode } from "../../../etcd-format/wire/encode.ts";
import type { ChosenBranch } from "../../../kv/pinned/branch-choice.ts";
import type { Pin } from "../../../kv/pinned/pin.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import type { QueryReader } from "../../../service/query-reader.ts";
import type { Query } from "../../../wire/query.ts";
import type { Transaction } from "../../../wire/transaction/transaction.ts";
import type { GrpcCall } from "../call.ts";
import { beginResponse, nestedStart, writeRows } from "./range.ts";
import { RowEncoder } from "./row-encoder.ts";

/** A part of the response: its bytes, or the rows of a query with their encoded size. */
type Part = Bytes | { readonly query: Query; readonly length: number };

/** The tags of `TxnResponse.responses`, and of the fields of a `ResponseOp`. */
const tag = { response: 0x1a, range: 0x0a, txn: 0x22 } as const;

export async function streamTxn(
  call: GrpcCall<"TxnResponse">,
  transaction: Transaction,
  isStale: boolean,
): Promise<undefined> {
  const { pin, branch } = await call.db.chooseBranch(call, transaction, isStale);
  call.host.services.counter?.decided(call, transaction, { isTrue: branch.isTrue });
  const parts = [
    call.encode({ header: call.header(pin.revision) }),
    ...(await measureBranch(call, pin, branch)),
  ];
  beginResponse(call, parts);
  for (const part of parts) {
    if (part instanceof Uint8Array) call.write(part);
    else if (part.length > 0)
      await withReader(call, pin, part.query, (reader, rows) => writeRows(call, reader, rows, part.length));
    await call.room();
  }
}

async function measureBranch(call: GrpcCall, pin: Pin, { isTrue, reads }: ChosenBranch): Promise<Part[]> {
  const parts: Part[] = [encode("TxnResponse", { succeeded: isTrue })];
  for (const read of reads) {
    const response =
      "range" in read
        ? nested(tag.range, await measureRange(call, pin, read))
        : nested(tag.txn, [encode("TxnResponse", { header: {} }), ...(await measureBranch(call, pin, read))]);
    for (const part of nested(tag.response, response)) parts.push(part);
  }
  return parts;
}

function measureRange(call: GrpcCall, pin: Pin, query: Query): Promise<Part[]> {
  return withReader(call, pin, query, async (reader, rows) => {
    rows.needsValues = false;
    await reader.read(rows);
    return [
      encode("RangeResponse", { header: { revision: pin.revision } }),
      { query, length: rows.totalBytes },
      encode("RangeResponse", { more: reader.hasMore, count: reader.count }),
    ];
  });
}

function nested(fieldTag: number, parts: readonly Part[]): Part[] {
  return [nestedStart(fieldTag, parts), ...parts];
}

/** One reader is open at a time, because each may hold many sorted keys. */
async function withReader<Found>(
  call: GrpcCall,
  pin: Pin,
  query: Query,
  use: (reader: QueryReader, rows: RowEncoder) => Promise<Found>,
): Promise<Found> {
  const reader = call.db.query(call, query);
  const rows = new RowEncoder(query, call.budget, Number.POSITIVE_INFINITY);
  const forget = call.atEnd(() => {
    reader.close();
    rows.drop();
  });
  reader.readFrom(pin);
  const found = await use(reader, rows);
  reader.close();
  forget();
  return found;
}
