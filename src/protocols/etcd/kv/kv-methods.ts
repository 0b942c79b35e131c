import { ServiceError } from "../../../api/service-error.ts";
import { code, EtcdError, errors } from "../../../etcd-format/errors.ts";
import { numberOf, queryOfRange } from "../../../etcd-format/translation.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { isReadOnly, type Transaction } from "../../../wire/transaction/transaction.ts";
import { awaitApplied } from "../admin/access.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "../call.ts";
import { forwards } from "../forward/forwarded-call.ts";
import { forwardCompaction, forwardWrite, refuseCompacted } from "../forward/forwarding.ts";
import { answerRange, streamRange } from "./range.ts";
import {
  always,
  isSerializable,
  negativeRevision,
  operationOfDelete,
  operationsOfPut,
  translateTxn,
} from "./txn-request.ts";
import { deleteResponseOf, putResponseOf, txnResponseOf } from "./txn-response.ts";
import { streamTxn } from "./txn-stream.ts";

export const kvMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.KV/Range",
    routes: ["kv/range"],
    input: "RangeRequest",
    output: "RangeResponse",
    kind: "range",
    answer(call, request) {
      noteRead(call, request);
      const query = queryOfRange(request);
      if (query.revision === 0 || !forwards(call)) return answerRange(call, query, request.serializable);
      return refuseCompacted(call, request).then(() => answerRange(call, query, request.serializable));
    },
  }),
  grpcMethod({
    name: "etcdserverpb.KV/RangeStream",
    routes: [],
    input: "RangeRequest",
    output: "RangeStreamResponse",
    kind: "range",
    use: "call",
    async stream(call, request) {
      noteRead(call, request);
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
      if (query.revision !== 0 && forwards(call)) await refuseCompacted(call, request);
      await streamRange(call, query, request.serializable);
    },
  }),
  grpcMethod({
    name: "etcdserverpb.KV/Put",
    routes: ["kv/put"],
    input: "PutRequest",
    output: "PutResponse",
    kind: "put",
    async answer(call, request) {
      const { key, value, lease, prevKv, ignoreLease, ignoreValue } = request;
      call.key = key;
      call.isWrite = true;
      const operations = operationsOfPut(request);
      checkSize(call);
      const forwarded = forwards(call) && (await forwardWrite(call, "Put", request, always(...operations)));
      if (forwarded) return forwarded;
      if (lease === 0n && !prevKv && !ignoreLease && !ignoreValue)
        return { header: call.header((await call.db.put(call, key, value)).revision) };
      const { revision, results } = await call.db.transact(call, always(...operations));
      return { header: call.header(revision), ...putResponseOf(key, results[0]!) };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.KV/DeleteRange",
    routes: ["kv/deleterange"],
    input: "DeleteRangeRequest",
    output: "DeleteRangeResponse",
    kind: "delete",
    async answer(call, request) {
      const transaction = admitted(call, always(operationOfDelete(request)));
      const forwarded = forwards(call) && (await forwardWrite(call, "DeleteRange", request, transaction));
      if (forwarded) return forwarded;
      const { revision, results } = await call.db.transact(call, transaction);
      return { header: call.header(revision), ...deleteResponseOf(request.key, results[0]!) };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.KV/Txn",
    routes: ["kv/txn"],
    input: "TxnRequest",
    output: "TxnResponse",
    kind: "transaction",
    async answer(call, request) {
      const transaction = translateTxn(
        request,
        call.settings.transactionOperations,
        call.db.compactRevision > 1,
      );
      const isStale = isSerializable(request);
      admitted(call, transaction);
      const forwarded =
        forwards(call) && !isReadOnly(transaction) && (await forwardWrite(call, "Txn", request, transaction));
      const { counter } = call.host.services;
      if (forwarded) {
        counter?.decided(call, transaction, { isTrue: forwarded.succeeded });
        return forwarded;
      }
      try {
        const result = await call.db.transact(call, transaction, isStale);
        counter?.decided(call, transaction, result);
        return {
          header: call.header(result.revision),
          ...txnResponseOf(request, transaction, result, result.revision),
        };
      } catch (error) {
        const isLargeRead =
          error instanceof ServiceError && error.status === "ErrTooMuch" && isReadOnly(transaction);
        return isLargeRead ? streamTxn(call, transaction, isStale).catch(failTxn) : failTxn(error);
      }
    },
  }),
  grpcMethod({
    name: "etcdserverpb.KV/Compact",
    routes: ["kv/compaction"],
    input: "CompactionRequest",
    output: "Done",
    async answer(call, request) {
      if (request.revision <= 0n) throw errors.compacted;
      const forwarded = forwards(call) && (await forwardCompaction(call, request));
      if (forwarded) return forwarded;
      const { revision, isRepeated } = await call.db.compact(call, numberOf(request.revision));
      // The history of a new database begins at revision 1, although nobody has compacted it.
      if (isRepeated && request.revision > 1n) throw errors.compacted;
      await awaitApplied(call);
      return { header: call.header(revision) };
    },
  }),
];

function failTxn(error: unknown): never {
  throw error instanceof ServiceError && error.wantedRevision === negativeRevision ? errors.compacted : error;
}

function noteRead(
  call: GrpcCall,
  { key, rangeEnd }: { readonly key: Bytes; readonly rangeEnd: Bytes },
): void {
  call.key = key;
  call.rangeEnd = rangeEnd;
}

function checkSize(call: GrpcCall): void {
  if (call.requestBytes > call.settings.requestBytes) throw errors.tooLarge;
}

/** Counts the transaction as load, and checks the size of its request. */
function admitted(call: GrpcCall, transaction: Transaction): Transaction {
  call.host.services.counter?.touchAll(call, transaction);
  checkSize(call);
  return transaction;
}
