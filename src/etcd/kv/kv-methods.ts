import type { Query, SelectedRow } from "../../kv/query.ts";
import type { Transaction } from "../../kv/transaction/transaction.ts";
import type { KeyValues } from "../../service/key-values.ts";
import { ServiceError } from "../../service/service-error.ts";
import { type Call, type Method, method } from "../call.ts";
import { code, EtcdError, errors } from "../errors.ts";
import type { Draft } from "../wire/messages.ts";
import { type Found, runQuery } from "./range.ts";
import { keyValueOf, numberOf, queryOfRange, showsLease } from "./translation.ts";
import {
  always,
  negativeRevision,
  operationOfDelete,
  operationsOfPut,
  transactionOf,
} from "./txn-request.ts";
import { deleteResponseOf, putResponseOf, txnResponseOf } from "./txn-response.ts";

export const kvMethods: readonly Method[] = [
  method({
    name: "etcdserverpb.KV/Range",
    routes: ["kv/range"],
    input: "RangeRequest",
    output: "RangeResponse",
    kind: "range",
    async answer(call, request) {
      const query = queryOfRange(request);
      // The last rows are encoded with the header, so that a small answer has one part.
      let last: readonly SelectedRow[] = [];
      const found = await runQuery(call, query, request.serializable, (rows) => {
        if (last.length > 0) call.keep(call.encode({ kvs: keyValuesOf(last, query) }));
        last = rows;
        return undefined;
      });
      return endOfRange(call, found, keyValuesOf(last, query));
    },
  }),
  method({
    name: "etcdserverpb.KV/RangeStream",
    routes: [],
    input: "RangeRequest",
    output: "RangeStreamResponse",
    async stream(call, request) {
      const query = queryOfRange(request);
      if (request.sortOrder !== 0 && (query.isDescending || query.sortBy !== "key"))
        throw new EtcdError(code.unimplemented, "RangeStream does not support custom sort orders");
      if (
        (request.minCreateRevision |
          request.maxCreateRevision |
          request.minModRevision |
          request.maxModRevision) !==
        0n
      )
        throw new EtcdError(code.unimplemented, "RangeStream does not support revision filters");
      // Kubernetes stops reading at its limit, so the last rows must come with the revision and the count.
      let last: readonly SelectedRow[] = [];
      const found = await runQuery(call, query, request.serializable, (rows) => {
        if (last.length > 0) call.send({ rangeResponse: { kvs: keyValuesOf(last, query) } });
        last = rows;
        return call.room();
      });
      call.send({ rangeResponse: endOfRange(call, found, keyValuesOf(last, query)) });
    },
  }),
  method({
    name: "etcdserverpb.KV/Put",
    routes: ["kv/put"],
    input: "PutRequest",
    output: "PutResponse",
    kind: "put",
    async answer(call, request) {
      const { key, value, lease, prevKv, ignoreLease, ignoreValue } = request;
      const operations = operationsOfPut(request);
      checkSize(call);
      if (lease === 0n && !prevKv && !ignoreLease && !ignoreValue)
        return { header: call.header((await call.db.put(call, key, value)).revision) };
      const { revision, results } = await call.db.transact(call, always(...operations));
      return { header: call.header(revision), ...putResponseOf(key, results[0]!) };
    },
  }),
  method({
    name: "etcdserverpb.KV/DeleteRange",
    routes: ["kv/deleterange"],
    input: "DeleteRangeRequest",
    output: "DeleteRangeResponse",
    kind: "delete",
    async answer(call, request) {
      const { revision, results } = await write(call, always(operationOfDelete(request)));
      return { header: call.header(revision), ...deleteResponseOf(request.key, results[0]!) };
    },
  }),
  method({
    name: "etcdserverpb.KV/Txn",
    routes: ["kv/txn"],
    input: "TxnRequest",
    output: "TxnResponse",
    kind: "transaction",
    async answer(call, request) {
      const transaction = transactionOf(request, call.settings.transactionOperations);
      const result = await write(call, transaction).catch((error: unknown) => {
        throw error instanceof ServiceError && error.wantedRevision === negativeRevision
          ? errors.compacted
          : error;
      });
      return {
        header: call.header(result.revision),
        ...txnResponseOf(request, transaction, result, result.revision),
      };
    },
  }),
  method({
    name: "etcdserverpb.KV/Compact",
    routes: ["kv/compaction"],
    input: "CompactionRequest",
    output: "Done",
    async answer(call, request) {
      if (request.revision <= 0n) throw errors.compacted;
      const { revision, isRepeated } = await call.db.compact(call, numberOf(request.revision));
      // The history of a new database begins at revision 1, although nobody has compacted it.
      if (isRepeated && request.revision > 1n) throw errors.compacted;
      return { header: call.header(revision) };
    },
  }),
];

function checkSize(call: Call): void {
  if (call.requestBytes > call.settings.requestBytes) throw errors.tooLarge;
}

function write(call: Call, transaction: Transaction): ReturnType<KeyValues["transact"]> {
  checkSize(call);
  return call.db.transact(call, transaction);
}

function keyValuesOf(rows: readonly SelectedRow[], query: Query): Draft<"KeyValue">[] {
  const withLease = showsLease(query);
  return rows.map(({ key, record }) => keyValueOf(key, record, withLease));
}

function endOfRange(
  call: Call,
  { revision, count, hasMore }: Found,
  kvs: readonly Draft<"KeyValue">[],
): Draft<"RangeResponse"> {
  return { header: call.header(revision), kvs, more: hasMore, count: BigInt(count) };
}
