import { ServiceError } from "../../api/service-error.ts";
import { errors } from "../../etcd-format/errors.ts";
import { idOf, leaseOf, ttlMsOf } from "../../etcd-format/translation.ts";
import type { Draft } from "../../etcd-format/wire/messages.ts";
import { isPermitted } from "../../kv/users/permissions.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { undecidedTtlMs } from "../../wire/commands/renew.ts";
import { leaseIdAt } from "../../wire/lease/lease-id.ts";
import { leaseKeysRead, leasesRead } from "../../wire/lease/lease-read.ts";
import { asServer, permit } from "./admin/access.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod, type StreamReceiver } from "./call.ts";
import { forwards } from "./forward/forwarded-call.ts";
import { forwardQuestion, forwardWrite } from "./forward/forwarding.ts";
import { always } from "./kv/txn-request.ts";

/** etcd raises a shorter time to live to this many seconds. */
const ttlMin = 2n;
/** etcd refuses a TTL of more seconds. */
const ttlMax = 9_000_000_000n;
/** One stream has at most this many renewals under way. They share log entries. */
const renewalsMax = 1024;
const listedPerIteration = 2000;

export const leaseMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.Lease/LeaseGrant",
    routes: ["lease/grant"],
    input: "LeaseGrantRequest",
    output: "LeaseGrantResponse",
    kind: "transaction",
    answer: (call, { ID, TTL }) => grant(call, ID, TTL),
  }),
  grpcMethod({
    name: "etcdserverpb.Lease/LeaseRevoke",
    routes: ["lease/revoke", "kv/lease/revoke"],
    input: "LeaseRevokeRequest",
    output: "Done",
    kind: "transaction",
    async answer(call, { ID }) {
      call.isWrite = true;
      const forwarded = forwards(call) && (await forwardWrite(call, "LeaseRevoke", { ID }));
      if (forwarded) return forwarded;
      const { revision } = await call.db.transact(call, always({ type: "revoke", lease: leaseOf(ID) }));
      return { header: call.header(revision) };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Lease/LeaseKeepAlive",
    routes: ["lease/keepalive"],
    input: "LeaseKeepAliveRequest",
    output: "LeaseKeepAliveResponse",
    open: keepAlive,
  }),
  grpcMethod({
    name: "etcdserverpb.Lease/LeaseTimeToLive",
    routes: ["lease/timetolive", "kv/lease/timetolive"],
    input: "LeaseTimeToLiveRequest",
    output: "LeaseTimeToLiveResponse",
    async answer(call, { ID, keys }) {
      call.host.services.counter?.called(call, false);
      const forwarded = forwards(call) && (await forwardQuestion(call, "LeaseTimeToLive", { ID, keys }));
      if (forwarded) return forwarded;
      // Start both reads now, so that they share one round trip to the leader. An error in reading the keys counts only if
      // the lease exists.
      const found = call.db.leases(asServer(call), leaseOf(ID));
      const firstKeys = keys ? call.db.range(call, leaseKeysRead(leaseOf(ID))) : undefined;
      firstKeys?.catch(() => {});
      const {
        revision,
        leases: [lease],
      } = await found;
      // In etcd, only the keys need a permission.
      await permit(call, { type: "status" });
      const header = call.header(revision);
      if (lease === undefined) return { header, ID, TTL: -1n };
      const parts: Bytes[] = [];
      for (let page = await firstKeys; page !== undefined && !call.isGone;) {
        parts.push(call.encode({ keys: page.rows.map(({ key }) => key) }));
        page = page.next && (await call.db.range(call, page.next));
      }
      const TTL = Math.floor(lease.remainingMs / 1000);
      return void call.send({ header, ID, TTL, grantedTTL: secondsOf(lease.ttlMs) }, parts);
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Lease/LeaseLeases",
    routes: ["lease/leases", "kv/lease/leases"],
    input: "Nothing",
    output: "LeaseLeasesResponse",
    async answer(call) {
      call.host.services.counter?.called(call, false);
      const forwarded = forwards(call) && (await forwardQuestion(call, "LeaseLeases", {}));
      if (forwarded) return forwarded;
      await call.db.catchUp(call);
      permitListing(call);
      const { revision, leases } = await call.db.leases(asServer(call));
      const parts: Bytes[] = [];
      for (let at = 0, keyCount = 0; at < leases.length; keyCount = 0) {
        const some: Draft<"LeaseStatus">[] = [];
        // As in etcd, listing the leases needs permission to read all their keys.
        for (; at < leases.length && keyCount < listedPerIteration; keyCount += 1 + leases[at++]!.keyCount) {
          await permit(call, { type: "page", range: leaseKeysRead(leases[at]!.id) });
          some.push({ ID: idOf(leases[at]!.id) });
        }
        parts.push(call.encode({ leases: some }));
        await call.pause();
      }
      return void call.send({ header: call.header(revision) }, parts);
    },
  }),
];

/** The keys' permissions do not protect an empty lease. A user who may read all keys can list the leases on every port. */
function permitListing(call: GrpcCall): void {
  const { authorizer } = call.host.services.requireMember();
  const request = { type: "page", range: leasesRead() } as const;
  if (isPermitted(request, authorizer.rightsOf(call.login))) return;
  const problem = authorizer.readerRefusalOf(call, request, "list the leases");
  if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
}

export async function grant(
  call: GrpcCall,
  wantedId: bigint,
  wantedTtl: bigint,
): Promise<Draft<"LeaseGrantResponse"> & { readonly ID: bigint }> {
  call.isWrite = true;
  call.host.services.counter?.askedForLease(call);
  if (wantedTtl > ttlMax) throw errors.ttlTooLarge;
  // In etcd's API the server chooses the TTL, and the client reads it from the answer.
  const ttlMs = ttlMsOf(wantedTtl < ttlMin ? ttlMin : wantedTtl);
  const TTL = secondsOf(ttlMs);
  // etcd applies its own minimum, which depends on its election timeout.
  const forwarded =
    forwards(call) &&
    (await forwardWrite(call, "LeaseGrant", { ID: wantedId, TTL: wantedTtl < TTL ? wantedTtl : TTL }));
  if (forwarded) return forwarded;
  const ID = wantedId === 0n ? newId(call) : wantedId;
  const { revision } = await call.db.transact(call, always({ type: "grant", lease: leaseOf(ID), ttlMs }));
  return { header: call.header(revision), ID, TTL };
}

function newId({ host: { env } }: GrpcCall): bigint {
  return leaseIdAt(env.clock.wallMs(), (BigInt(env.random32()) << 32n) | BigInt(env.random32()));
}

function secondsOf(ms: number): bigint {
  return BigInt(Math.ceil(ms / 1000));
}

/**
 * Serves a LeaseKeepAlive stream. Each renewal starts at once, and the answers keep the order of the requests. Only a
 * renewal whose outcome waits for a long command is answered later, so that the stream's other leases do not expire.
 */
function keepAlive(call: GrpcCall<"LeaseKeepAliveResponse">): StreamReceiver<"LeaseKeepAliveRequest"> {
  type Renewed = { readonly revision: number; readonly ttlMs: number };
  let inOrder = Promise.resolve();
  /** For each lease whose answer is delayed by a long command, the promise of its last answer. */
  const behind = new Map<bigint, Promise<void>>();
  let count = 0;
  const fail = (error: unknown): void => call.fail(error);
  const send = (ID: bigint, { revision, ttlMs }: Renewed): void => {
    count--;
    call.send({ header: call.header(revision), ID, TTL: secondsOf(ttlMs) });
  };
  /**
   * Renews the lease, and retries after timeouts: a long command may outlast one, and a failure would end the stream for all
   * leases.
   */
  const decide = (ID: bigint): Promise<Renewed> =>
    call.db.renew(call, leaseOf(ID)).catch((error: unknown) => {
      if (error instanceof ServiceError && error.status === "CommitTimeout" && !call.isGone)
        return decide(ID);
      throw error;
    });
  const renewAtSource = async (ID: bigint): Promise<Renewed> => {
    const forwarded = await forwardQuestion(call, "LeaseKeepAlive", { ID });
    if (forwarded === undefined) return call.db.renew(call, leaseOf(ID), true);
    return { revision: Number(forwarded.header!.revision), ttlMs: Math.max(0, Number(forwarded.TTL)) * 1000 };
  };
  const answer = (ID: bigint, renewed: Renewed): void => {
    const isUndecided = renewed.ttlMs === undecidedTtlMs;
    if (!isUndecided && !behind.has(ID)) return send(ID, renewed);
    const decided = isUndecided ? decide(ID) : renewed;
    const last: Promise<void> = Promise.all([decided, behind.get(ID)]).then(([each]) => {
      if (behind.get(ID) === last) behind.delete(ID);
      send(ID, each);
    }, fail);
    behind.set(ID, last);
  };
  const allAnswered = async (): Promise<void> => {
    await inOrder;
    await Promise.all(behind.values());
  };
  return {
    receive({ ID }) {
      call.host.services.counter?.called(call, true);
      const renewal = forwards(call) ? renewAtSource(ID) : call.db.renew(call, leaseOf(ID), true);
      count++;
      inOrder = Promise.all([renewal, inOrder]).then(([renewed]) => answer(ID, renewed), fail);
      return count < renewalsMax && !call.source.isBacklogged()
        ? undefined
        : allAnswered().then(() => call.room());
    },
    ended: allAnswered,
  };
}
