/**
 * etcd's Lock and Election services. They keep no state: a queue is the keys `NAME/LEASE`, and the oldest key holds the
 * lock. etcd's Go client and kvraft's own client use the same keys directly.
 */

import { ServiceError } from "../../api/service-error.ts";
import { code, EtcdError, errors, isTransient } from "../../etcd-format/errors.ts";
import { keyValueOf, leaseOf, numberOf } from "../../etcd-format/translation.ts";
import type { Message } from "../../etcd-format/wire/messages.ts";
import type { SelectedRow } from "../../kv/query-selector.ts";
import { copyOfRow, type QueryRow } from "../../kv/query-sink.ts";
import { type Bytes, concatBytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import type { AsyncCaller } from "../../service/attempts.ts";
import { ownSource } from "../../service/caller.ts";
import { eventKinds } from "../../wire/history/event.ts";
import { type KeyRange, rangeOfKey, rangeOfPrefix } from "../../wire/key-range.ts";
import { type Query, queryOf } from "../../wire/query.ts";
import type { Transaction } from "../../wire/transaction/transaction.ts";
import { clusterLogin } from "../../wire/users/login.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "./call.ts";
import { forwards } from "./forward/forwarded-call.ts";
import { forwardQueueWrite, type QueueWrite } from "./forward/forwarding.ts";
import { always } from "./kv/txn-request.ts";
import { grant } from "./lease-methods.ts";
import { timeoutMsMax } from "./running-call.ts";

/** A call without a lease gets one of this many seconds, which nobody renews. */
const defaultTtl = 60n;
const retryMs = 100;

export const lockMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "v3lockpb.Lock/Lock",
    routes: ["lock/lock"],
    input: "LockRequest",
    output: "LockResponse",
    mayWait: true,
    async answer(call, { name, lease }) {
      const { key, revision } = await acquire(call, name, lease, undefined);
      return { header: call.header(revision), key };
    },
  }),
  grpcMethod({
    name: "v3lockpb.Lock/Unlock",
    routes: ["lock/unlock"],
    input: "UnlockRequest",
    output: "Done",
    async answer(call, { key }) {
      if (key.length === 0) throw errors.emptyKey;
      call.host.services.counter?.called(call, true, key);
      const { revision } = await write(call, always({ type: "delete", key, returnsPrevious: false }));
      return { header: call.header(revision) };
    },
  }),
  grpcMethod({
    name: "v3electionpb.Election/Campaign",
    routes: ["election/campaign"],
    input: "CampaignRequest",
    output: "CampaignResponse",
    mayWait: true,
    async answer(call, { name, lease: wanted, value }) {
      const { key, created, lease, revision } = await acquire(call, name, wanted, value);
      return { header: call.header(revision), leader: { name, key, rev: BigInt(created), lease } };
    },
  }),
  grpcMethod({
    name: "v3electionpb.Election/Proclaim",
    routes: ["election/proclaim"],
    input: "ProclaimRequest",
    output: "Done",
    async answer(call, { leader, value }) {
      const { key, rev, lease } = givenLeader(leader);
      call.host.services.counter?.called(call, true, key);
      const put = {
        type: "put",
        key,
        value,
        returnsPrevious: false,
        lease: lease === 0n ? "keep" : leaseOf(lease),
      } as const;
      const { revision, isTrue } = await write(call, ifCreated(key, numberOf(rev), always(put)));
      if (!isTrue) throw new EtcdError(code.unknown, "election: not leader");
      return { header: call.header(revision) };
    },
  }),
  grpcMethod({
    name: "v3electionpb.Election/Leader",
    routes: ["election/leader"],
    input: "LeaderRequest",
    output: "LeaderResponse",
    async answer(call, { name }) {
      call.host.services.counter?.called(call, false, queueOf(name));
      const { revision, row } = await firstOf(call, name, {});
      if (row === undefined) throw new EtcdError(code.unknown, "election: no leader");
      return { header: call.header(revision), kv: keyValueOf(row.key, row.record) };
    },
  }),
  grpcMethod({
    name: "v3electionpb.Election/Observe",
    routes: ["election/observe"],
    input: "LeaderRequest",
    output: "LeaderResponse",
    async stream(call, { name }) {
      call.host.services.counter?.called(call, false, queueOf(name));
      for (let [at, told] = [0, 0]; ; await call.room()) {
        const { revision, row } = await untilAnswered(call, () => firstOf(call, name, { revision: at }));
        if (row !== undefined && row.record.modified !== told)
          call.send({ header: call.header(at || revision), kv: keyValueOf(row.key, row.record) });
        told = row?.record.modified ?? 0;
        at = await nextChange(call, queueOf(name), at || revision);
      }
    },
  }),
  grpcMethod({
    name: "v3electionpb.Election/Resign",
    routes: ["election/resign"],
    input: "ResignRequest",
    output: "Done",
    async answer(call, { leader }) {
      const { key, rev } = givenLeader(leader);
      call.host.services.counter?.called(call, true, key);
      return { header: call.header((await write(call, leave(key, numberOf(rev)))).revision) };
    },
  }),
];

function givenLeader(leader: Message<"LeaderKey"> | undefined): Message<"LeaderKey"> {
  if (leader === undefined) throw new EtcdError(code.unknown, '"leader" field must be provided');
  if (leader.key.length === 0) throw errors.emptyKey;
  return leader;
}

function queueOf(name: Bytes): KeyRange {
  return rangeOfPrefix(concatBytes([name, toUtf8("/")]));
}

function ifCreated(keys: Bytes, operand: number, transaction: Transaction): Transaction {
  return { ...transaction, comparisons: [{ subject: "created", relation: "equal", keys, operand }] };
}

function leave(key: Bytes, created: number): Transaction {
  return ifCreated(key, created, always({ type: "delete", key, returnsPrevious: false }));
}

async function write(
  call: GrpcCall,
  transaction: Transaction,
  caller: AsyncCaller = call,
): Promise<QueueWrite> {
  const forwarded = forwards(call) && (await forwardQueueWrite(call, caller, transaction));
  if (forwarded) return forwarded;
  const { revision, isTrue, results } = await call.db.transact(caller, transaction);
  return { revision, isTrue, created: results.at(-1)?.record?.created };
}

interface Held {
  readonly key: Bytes;
  readonly created: number;
  readonly lease: bigint;
  readonly revision: number;
}

/**
 * Joins the queue, or finds the lease's place in it, and waits until that is the first. Leaves the queue if the call ends.
 */
async function acquire(call: GrpcCall, name: Bytes, wanted: bigint, value: Bytes | undefined): Promise<Held> {
  call.host.services.counter?.called(call, true, queueOf(name));
  const lease = wanted === 0n ? (await grant(call, 0n, defaultTtl)).ID : wanted;
  const key = concatBytes([queueOf(name).start, toUtf8(lease.toString(16))]);
  const put = {
    type: "put",
    key,
    value: value ?? emptyBytes,
    returnsPrevious: false,
    lease: leaseOf(lease),
    isPinned: true,
  } as const;
  const get = { type: "get", key } as const;
  const join = { ...ifCreated(key, 0, always(put, get)), ifFalse: value === undefined ? [get] : [put, get] };
  const joined = write(call, join).then(({ created }) => created!);
  const stay = call.atEnd(async () => {
    // Delete the queue's key as the server, because the caller's login or deadline may have expired. If that fails, the key
    // expires with its lease.
    const server = { source: ownSource, login: clusterLogin, timeoutMs: timeoutMsMax, isGone: false };
    // If the put's outcome is unknown, delete the key as the caller, whose permission for it is not proven.
    const undoUnknown = (error: unknown): unknown =>
      error instanceof ServiceError &&
      error.status === "CommitTimeout" &&
      write(call, always({ type: "delete", key, returnsPrevious: false }), { ...server, login: call.login });
    await joined.then((created) => write(call, leave(key, created), server), undoUnknown).catch(() => {});
  });
  const created = await joined;
  const before = { reads: "heads", isDescending: true, createdMax: created - 1 } as const;
  for (;;) {
    const { revision, row } = await untilAnswered(call, () => firstOf(call, name, before));
    if (row !== undefined) {
      await nextChange(call, rangeOfKey(row.key), revision);
      continue;
    }
    const own = await untilAnswered(call, () => call.db.get(call, key));
    if (own.record?.created !== created) throw new EtcdError(code.unknown, "mutex: session is expired");
    stay();
    return { key, created, lease, revision: own.revision };
  }
}

/**
 * Retries `read` after transient errors, so that a client that waits for a lock keeps its position through any outage. Only
 * a member that does not catch up sends the client elsewhere, because it would never see the lock's release.
 */
async function untilAnswered<Answer>(call: GrpcCall, read: () => Promise<Answer>): Promise<Answer> {
  for (; ; await call.pause(retryMs))
    try {
      if (call.db.watches.isStranded) throw errors.stopped;
      return await read();
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
}

/** Returns the oldest key of a queue, or what `fields` selects instead. */
async function firstOf(
  call: GrpcCall,
  name: Bytes,
  fields: Partial<Query>,
): Promise<{ revision: number; row: SelectedRow | undefined }> {
  let row: SelectedRow | undefined;
  const reader = call.db.query(call, queryOf(queueOf(name), { sortBy: "created", limit: 1, ...fields }));
  const forget = call.atEnd(() => reader.close());
  const add = (stored: QueryRow): void => {
    row = copyOfRow(stored);
  };
  try {
    await reader.read({ isFull: false, needsValues: true, add });
    return { revision: reader.revision, row };
  } finally {
    forget();
    reader.close();
  }
}

/** Resolves with the first revision after `revision` that changes the range, or with 0 if the history does not tell. */
function nextChange(call: GrpcCall, range: KeyRange, revision: number): Promise<number> {
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  const forget = call.atEnd(() => reject(errors.canceled));
  const watcher = call.db.watch(
    {
      source: call.source,
      login: call.login,
      page: ({ events }) => void (events.length > 0 && resolve(events[0]!.revision)),
      progress: () => {},
      ended: (status, text) =>
        status === "ErrCompacted" || status === "ErrWrongLeader"
          ? resolve(0)
          : reject(new ServiceError(status, text)),
    },
    { range, kinds: eventKinds, withPrevious: false },
    revision + 1,
  );
  return promise.finally(() => {
    forget();
    if (watcher !== undefined) call.db.watches.close(watcher);
  });
}
