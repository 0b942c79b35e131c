import { statusOfReply } from "../../../client/cluster/cluster-status.ts";
import { code, type EtcdError, errors, ownError } from "../../../etcd-format/errors.ts";
import { numberOf } from "../../../etcd-format/translation.ts";
import type { Draft, Message } from "../../../etcd-format/wire/messages.ts";
import { allKeys } from "../../../kv/users/permissions.ts";
import { advice, worded } from "../../../lib/advice.ts";
import { copyRange } from "../../../lib/bytes.ts";
import { crc32 } from "../../../lib/checksum.ts";
import { ByteWriter } from "../../../lib/codec.ts";
import { writeVarint } from "../../../lib/varint.ts";
import { isListedAsLearner } from "../../../service/members/listed-role.ts";
import type { EtcdHost } from "../../../service/port-host.ts";
import { queryOf } from "../../../wire/query.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "../call.ts";
import { forwards } from "../forward/forwarded-call.ts";
import { forwardAlarmList } from "../forward/forwarding.ts";
import { openQuery } from "../kv/range.ts";
import { apiVersion, clusterVersion } from "../version.ts";
import { awaitApplied, permit } from "./access.ts";
import { findMember, memberIdOf } from "./cluster-methods.ts";
import { sendSnapshot } from "./snapshot-method.ts";

const [anyAlarm, noSpace] = [0, 1];
const [getAlarms, deactivate] = [0, 2];
/** etcd's hash of an empty store. It is sent in place of 0, which an answer would omit. */
const emptyHash = 1_084_519_789;
/**
 * Rows are collected up to this size before they are hashed, because each call of the checksum costs as much as several
 * rows.
 */
const hashedBytesMin = 16 * 1024;
/** A hashed row has five varints. */
const rowNumbersBytesMax = 5 * 8;

export const maintenanceMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.Maintenance/Status",
    routes: ["maintenance/status"],
    input: "Nothing",
    output: "StatusResponse",
    answer: status,
  }),
  grpcMethod({
    name: "etcdserverpb.Maintenance/Alarm",
    routes: ["maintenance/alarm"],
    input: "AlarmRequest",
    output: "AlarmResponse",
    answer: alarm,
  }),
  grpcMethod({
    name: "etcdserverpb.Maintenance/Defragment",
    routes: ["maintenance/defragment"],
    input: "Nothing",
    output: "Done",
    mayWait: true,
    async answer(call) {
      await permit(call, { type: "compact" });
      // Do not forward this call: each member of etcd must be defragmented separately, and stops serving meanwhile.
      if (forwards(call)) throw onlyAtEtcd(call, "defragment etcd", "defrag --cluster");
      if (call.db.knowsLeader) await awaitApplied(call);
      const problem = await new Promise<string | undefined>((done) =>
        call.host.services.requireMember().quota.reclaim(done),
      );
      if (problem !== undefined) throw ownError(code.resourceExhausted, problem);
      return {};
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Maintenance/Hash",
    routes: ["maintenance/hash"],
    input: "Nothing",
    output: "HashResponse",
    answer: (call) => hashKeys(call, 0).then(({ header, hash }) => ({ header, hash })),
  }),
  grpcMethod({
    name: "etcdserverpb.Maintenance/HashKV",
    routes: ["maintenance/hashkv"],
    input: "HashKVRequest",
    output: "HashKVResponse",
    answer: (call, { revision }) => hashKeys(call, numberOf(revision)),
  }),
  grpcMethod({
    name: "etcdserverpb.Maintenance/Snapshot",
    routes: ["maintenance/snapshot"],
    input: "Nothing",
    output: "SnapshotResponse",
    use: "call",
    stream: sendSnapshot,
  }),
  grpcMethod({
    name: "etcdserverpb.Maintenance/MoveLeader",
    routes: ["maintenance/transfer-leadership"],
    input: "MoveLeaderRequest",
    output: "Done",
    async answer(call, { targetID }) {
      const { services } = call.host;
      await permit(call, { type: "transfer-leader" });
      if (services.requireMember().status.leader !== services.member!.nodeId) throw errors.notLeader;
      const target = findMember(call, targetID);
      if (target === undefined || target.role === "learner") throw errors.badTransferee;
      await call.host.services.requireMember().membership.transferLeadership(call, target.nodeId);
      return {};
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Maintenance/Downgrade",
    routes: ["maintenance/downgrade"],
    input: "DowngradeRequest",
    output: "DowngradeResponse",
    async answer(call) {
      await permit(call, { type: "change-members" });
      throw ownError(
        code.unimplemented,
        'a rollback needs no downgrade call: until "kvraft upgrade finalize" or upgrade.finalizeAfter has finalized an ' +
          'upgrade, restart each member with the previous binary. "kvraft upgrade status" shows whether that is possible',
      );
    },
  }),
];

async function status(call: GrpcCall): Promise<Draft<"StatusResponse">> {
  await permit(call, { type: "status" });
  const member = call.host.services.requireMember();
  const { quota } = member;
  const { leader, indexes } = member.status;
  const id = memberIdOf(member.nodeId);
  const size = BigInt(quota.usedBytes);
  return {
    header: call.header(call.db.appliedRevision),
    version: apiVersion,
    storageVersion: clusterVersion,
    dbSize: size,
    dbSizeInUse: size,
    dbSizeQuota: BigInt(quota.bytesMax),
    leader: leader === undefined ? 0n : memberIdOf(leader),
    raftIndex: BigInt(indexes.commit),
    raftTerm: BigInt(call.db.term),
    raftAppliedIndex: BigInt(indexes.applied),
    isLearner: isListedAsLearner(findMember(call, id)),
    errors: [
      ...(leader === undefined ? [errors.noLeader.message] : []),
      ...(quota.isExceeded ? [`memberID:${id} alarm:NOSPACE`] : []),
      ...(call.host.monitor.forwarding?.alarms ?? []).map(
        ({ memberID, name }) => `memberID:${memberID} alarm:${name}`,
      ),
    ],
    downgradeInfo: {},
  };
}

/** An alarm is not stored: a member has NOSPACE exactly while it is over its quota. */
async function alarm(
  call: GrpcCall,
  { action, memberID, alarm: kind }: Message<"AlarmRequest">,
): Promise<Draft<"AlarmResponse">> {
  await permit(call, { type: action === getAlarms ? "status" : "compact" });
  // In etcd 3.4 and 3.5, a change of any alarm can lift the fence of a promotion.
  if (action !== getAlarms && forwards(call))
    throw onlyAtEtcd(call, "change the alarms of etcd", "alarm disarm");
  if (action !== getAlarms && action !== deactivate)
    throw ownError(
      code.unimplemented,
      `an alarm cannot be raised by hand; to stop writes, ${worded(advice.lowerQuota, call.host.dialect)}`,
    );
  const full = kind === anyAlarm || kind === noSpace ? await membersOverQuota(call.host) : [];
  const header = call.header(call.db.appliedRevision);
  if (action === getAlarms) {
    const ofEtcd = (forwards(call) && (await forwardAlarmList(call))) || [];
    return { header, alarms: [...ofEtcd, ...full.map((id) => ({ memberID: id, alarm: noSpace }))] };
  }
  if (kind !== noSpace || !full.includes(memberID)) return { header };
  throw ownError(
    code.failedPrecondition,
    call.host.services.requireMember().quota.bytesMax > 0
      ? `the alarm ends by itself when the member is within its quota; ${worded(advice.raiseQuota, call.host.dialect)}`
      : `the alarm ends by itself when the disk has space; ${worded(advice.freeDisk, call.host.dialect)}`,
  );
}

function onlyAtEtcd({ host }: GrpcCall, action: string, command: string): EtcdError {
  const { of } = host.services.requireMember().standby.settings!;
  return ownError(
    code.failedPrecondition,
    `cannot ${action} through its standby; send the call to etcd itself, as in "etcdctl --endpoints ${of} ${command}"`,
  );
}

export async function membersOverQuota({ services }: Pick<EtcdHost, "services">): Promise<bigint[]> {
  const peers = (await services.askPeersForStatus())
    .filter(({ member, result }) => statusOfReply(member.address, result).isOverQuota)
    .map(({ member }) => member.nodeId);
  return [...peers, ...(services.requireMember().quota.isExceeded ? [services.member!.nodeId] : [])]
    .sort()
    .map(memberIdOf);
}

/**
 * Hashes this member's keys as they were at a revision; 0 is its newest. The history is left out: members may keep more or
 * less.
 */
async function hashKeys(call: GrpcCall, wanted: number): Promise<Draft<"HashKVResponse">> {
  await permit(call, { type: "snapshot" });
  const revision = wanted || call.db.appliedRevision;
  const bytes = new ByteWriter();
  let hash = 0;
  const addToHash = (): void => {
    hash = crc32(bytes.view(), hash);
    bytes.clear();
  };
  const reader = openQuery(call, queryOf(allKeys, { revision }), true);
  await reader.read({
    isFull: false,
    needsValues: true,
    add({ bytes: source, keyStart, keyEnd, valueStart, valueEnd, created, modified, count, lease }) {
      let at = bytes.claim(keyEnd - keyStart + valueEnd - valueStart + rowNumbersBytesMax);
      const { memory } = bytes;
      at = writeVarint(memory, at, keyEnd - keyStart - 1);
      copyRange(source, keyStart + 1, keyEnd, memory, at);
      at = writeVarint(memory, at + keyEnd - keyStart - 1, valueEnd - valueStart);
      copyRange(source, valueStart, valueEnd, memory, at);
      at = writeVarint(memory, at + valueEnd - valueStart, created);
      at = writeVarint(memory, at, modified);
      bytes.shorten(writeVarint(memory, at, count));
      if (lease === undefined) bytes.u8(0);
      else bytes.text(lease);
      if (bytes.length >= hashedBytesMin) addToHash();
    },
  });
  addToHash();
  const { compactRevision } = call.host.services.requireMember().status;
  return {
    header: call.header(call.db.appliedRevision),
    hash: hash || emptyHash,
    hashRevision: BigInt(revision),
    compactRevision: compactRevision > 1 ? BigInt(compactRevision) : -1n,
  };
}
