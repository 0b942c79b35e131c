/**
 * What the methods of a standby send to etcd. Each function is only for a call that `forwards`, and resolves with
 * undefined if the method should do the work itself, because this cluster has become the primary.
 */

import { ServiceError } from "../../../api/service-error.ts";
import { code, EtcdError, errors } from "../../../etcd-format/errors.ts";
import { idOf } from "../../../etcd-format/translation.ts";
import type { Draft, Message } from "../../../etcd-format/wire/messages.ts";
import { assert } from "../../../lib/assert.ts";
import type { AsyncCaller } from "../../../service/attempts.ts";
import { sizeProblemOf } from "../../../service/command-limits.ts";
import { alarmAction } from "../../../standby/etcd/alarm-list.ts";
import { firstKey, revisionOf } from "../../../standby/etcd/etcd-members.ts";
import type { RemoteMethod, RemoteRequest, RemoteResponse } from "../../../standby/etcd/member-link.ts";
import { sessionlessTransaction } from "../../../wire/command.ts";
import type { Transaction, TxnOperation } from "../../../wire/transaction/transaction.ts";
import { asServer, awaitApplied } from "../admin/access.ts";
import type { GrpcCall } from "../call.ts";
import { isOwnAlarm } from "./alarms.ts";
import { ForwardedCall } from "./forwarded-call.ts";

type Forwarded<Method extends RemoteMethod> = Omit<RemoteResponse<Method>, "header"> & Draft<"Done">;

/**
 * Forwards a write to etcd. First checks `transaction`, the request in kvraft's form, against this cluster's size limits,
 * because an oversized key or value in etcd would halt the standby.
 */
export async function forwardWrite<Method extends RemoteMethod>(
  call: GrpcCall,
  method: Method,
  request: RemoteRequest<Method>,
  transaction?: Transaction,
): Promise<Forwarded<Method> | undefined> {
  if (transaction !== undefined) checkLimits(call, transaction);
  return withOwnHeader(call, await new ForwardedCall(call).write(method, request));
}

/** Forwards a request that is safe to repeat to etcd: a lease renewal, or a query about leases. */
export async function forwardQuestion<Method extends RemoteMethod>(
  call: GrpcCall,
  method: Method,
  request: RemoteRequest<Method>,
): Promise<Forwarded<Method> | undefined> {
  return withOwnHeader(call, await new ForwardedCall(call).ask(method, request));
}

export async function forwardCompaction(
  call: GrpcCall,
  request: Message<"CompactionRequest">,
): Promise<Draft<"Done"> | undefined> {
  // etcd must not drop a revision that the standby still needs.
  if (request.revision > call.db.appliedRevision) await call.db.catchUp(call);
  const response = await forwardWrite(call, "Compact", request);
  if (response === undefined) return undefined;
  // If this fails, the standby compacts a second later by itself.
  await call.db.compact(asServer(call), Number(request.revision)).catch((error: unknown) => {
    if (!(error instanceof ServiceError)) throw error;
  });
  await awaitApplied(call);
  return response;
}

/** Rejects a read of an old revision that a client of etcd has just compacted. Otherwise the read is done here. */
export async function refuseCompacted(
  call: GrpcCall,
  { revision, serializable }: Message<"RangeRequest">,
): Promise<void> {
  if (serializable || revision < call.db.compactRevision) return;
  try {
    await new ForwardedCall(call).ask("Range", { key: firstKey, countOnly: true, revision });
  } catch (error) {
    const isLocal =
      error instanceof EtcdError &&
      (error.code === code.failedPrecondition || error.message === errors.futureRevision.message);
    if (!isLocal) throw error;
  }
}

/** Returns the alarms that etcd has now. */
export async function forwardAlarmList(call: GrpcCall): Promise<Message<"AlarmMember">[] | undefined> {
  const response = await new ForwardedCall(call).ask("Alarm", { action: alarmAction.get });
  const { record } = call.host.services.requireMember().standby;
  return response?.alarms.filter(({ memberID }) => !isOwnAlarm(memberID, record));
}

/** The outcome of a write to the queue of a lock. `created` belongs to its last operation, if that reads a key. */
export interface QueueWrite {
  readonly revision: number;
  readonly isTrue: boolean;
  readonly created: number | undefined;
}

/** Takes only what locks need: comparisons of the creation of a key, and gets, puts and deletions of one. */
export async function forwardQueueWrite(
  call: GrpcCall,
  caller: AsyncCaller,
  transaction: Transaction,
): Promise<QueueWrite | undefined> {
  checkLimits(call, transaction);
  const compare = transaction.comparisons.map(({ subject, relation, keys, operand }): Draft<"Compare"> => {
    assert(
      subject === "created" && relation === "equal" && keys instanceof Uint8Array,
      "a lock compares creations",
    );
    return { key: keys, target: createTarget, createRevision: operand as number };
  });
  const [success, failure] = [transaction.ifTrue.map(requestOf), transaction.ifFalse.map(requestOf)];
  const response = await new ForwardedCall(call, caller).write("Txn", { compare, success, failure });
  if (response === undefined) return undefined;
  const created = response.responses.at(-1)?.responseRange?.kvs[0]?.createRevision;
  return {
    revision: revisionOf(response),
    isTrue: response.succeeded,
    created: (created && Number(created)) || undefined,
  };
}

const createTarget = 1;

function requestOf(operation: TxnOperation): Draft<"RequestOp"> {
  if (operation.type === "get") return { requestRange: { key: operation.key } };
  if (operation.type === "delete") return { requestDeleteRange: { key: operation.key } };
  assert(operation.type === "put" && operation.lease !== undefined, "the key of a lock has a lease");
  const { key, value, lease } = operation;
  return {
    requestPut: { key, value, ...(lease === "keep" ? { ignoreLease: true } : { lease: idOf(lease) }) },
  };
}

function checkLimits({ host }: GrpcCall, transaction: Transaction): void {
  const problem = sizeProblemOf(sessionlessTransaction(transaction), 0, host.limits);
  if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
}

/**
 * Replaces the header of etcd's response with this cluster's, so that clients see the same ids before and after the
 * promotion.
 */
function withOwnHeader<Response extends Message<"Done">>(
  call: GrpcCall,
  response: Response | undefined,
): (Omit<Response, "header"> & Draft<"Done">) | undefined {
  return response && { ...response, header: call.header(revisionOf(response)) };
}
