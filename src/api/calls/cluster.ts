/** The calls that ask one server about itself or its copy of the data, and those that only a leader can grant. */

import { method } from "../../rpc/method.ts";
import { purgeLevel } from "../../wire/feature-level.ts";
import {
  type NamedSize,
  spaceOf,
  type UsagePage,
  type UsagePlace,
  type UsageRequest,
  usageDepthMax,
} from "../../wire/reports/usage-page.ts";
import { declareCall } from "../call.ts";
import { type Codec, codec } from "../codec.ts";

const { struct, checked, trailing, list, varint, bytes, text } = codec;

/** An extra byte in the status request, by which a member asks for load statistics. */
const wantsLoad: Codec<boolean> = {
  write: (writer, wants) => wants && writer.u8(1),
  read: (reader) => reader.rest().length > 0,
};
/** The answer is the status of the server, as JSON. */
const answeredWithStatus = {
  request: codec.ignored,
  response: text(),
  route: "local",
  unformed: "status",
} as const;

const sizeFields = { name: bytes, keys: varint, liveBytes: varint, historyBytes: varint };
const sizes = list(struct<NamedSize>(sizeFields));
// The cursor at which a page of `usage` resumes. Its counts are bounded, so that the sums which continue them fit a varint.
const place = trailing(
  checked(
    struct<UsagePlace>({ ...sizeFields, below: varint }),
    (size) => (size.keys > 1 || spaceOf(size) > 2 ** 50) && "no key has the size of this place",
  ),
);
const depth = checked(
  varint,
  (levels) => levels > usageDepthMax && `the depth is ${levels}, and the limit is ${usageDepthMax}`,
);

export interface StatusOfMember {
  readonly nodeId: string;
  readonly address: string;
  /** As JSON. Empty if the member has not answered. */
  readonly status: string;
}

const statusesOfMembers = list(struct<StatusOfMember>({ nodeId: codec.id, address: text(), status: text() }));

export const clusterCalls = {
  isLeader: declareCall({
    id: method.isLeader,
    request: codec.ignored,
    response: struct({ isLeader: codec.flag, leader: text() }),
    permission: "is-leader",
    route: "local",
    servers: ["member"],
  }),
  status: declareCall({
    ...answeredWithStatus,
    id: method.status,
    request: wantsLoad,
    permission: "status",
    servers: ["member"],
  }),
  formCluster: declareCall({ ...answeredWithStatus, id: method.formCluster, permission: "status" }),
  scrub: declareCall({ ...answeredWithStatus, id: method.scrub, permission: "scrub" }),
  /**
   * With the flag, requests an automatic full backup, which is safe to repeat. The answer is the name of the last full
   * backup, or is empty while one is requested.
   */
  requestBackup: declareCall({
    id: method.requestBackup,
    request: codec.flag,
    response: text(),
    permission: "request-backup",
    route: "local",
    needsUsers: true,
    since: "0.17.0",
    audit: (isNew) => (isNew ? {} : undefined),
  }),
  /** Asks one member for the status of all, so that a client can follow a purge although it reaches only that member. */
  memberStatuses: declareCall({
    id: method.memberStatuses,
    request: codec.nothing,
    response: statusesOfMembers,
    permission: "purge",
    route: "local",
    level: purgeLevel,
    needsUsers: true,
  }),
  /** Like `memberStatuses`, at any feature level, and for each user who may read `/v1/status`. */
  clusterStatus: declareCall({
    id: method.clusterStatus,
    request: codec.nothing,
    response: statusesOfMembers,
    permission: "status",
    route: "local",
    since: "0.17.0",
  }),
  /** Asks for the revision that was current so many ms ago. */
  revisionBefore: declareCall({
    id: method.revisionBefore,
    request: varint,
    response: varint,
    permission: "revision-before",
    route: "local",
  }),
  /**
   * Asks for the cluster's load by prefix, key and client, as `kvraft top` shows it. The answer is a `ClusterLoad` as JSON.
   */
  activity: declareCall({
    id: method.activity,
    request: codec.nothing,
    response: text(),
    permission: "activity",
    route: "local",
    needsUsers: true,
  }),
  /** Asks for the JSON of `/v1/figures`, from which the console draws its charts. */
  figures: declareCall({
    id: method.figures,
    request: codec.nothing,
    response: text(),
    permission: "status",
    route: "local",
    since: "0.17.0",
  }),
  /** Measures the space that keys take. Each page says where the next begins, so a server keeps nothing between them. */
  usage: declareCall({
    id: method.usage,
    request: struct<UsageRequest>({ prefix: bytes, depth, place }),
    response: struct<UsagePage>({ diskBytes: varint, prefixes: sizes, largest: sizes, next: place }),
    permission: "usage",
    isCheckedLater: true,
    route: "local",
  }),
  /**
   * Finalizes an upgrade: raises the cluster to this feature level without waiting for `upgrade.finalizeAfter`. Safe to
   * repeat.
   */
  finalizeUpgrade: declareCall({
    id: method.finalizeUpgrade,
    request: varint,
    response: codec.nothing,
    permission: "finalize-upgrade",
    route: "leader",
    servers: ["member"],
    needsUsers: true,
    isChange: () => true,
    audit: (level) => ({ level }),
  }),
  /**
   * A member asks the leader of `term` to append none of its tagged commands up to this attempt any more (command-tag.ts).
   * The answer is the leader's last index. Safe to repeat.
   */
  closeAttempts: declareCall({
    id: method.closeAttempts,
    request: struct({ term: varint, attempt: varint }),
    response: varint,
    permission: "index",
    route: "local",
    servers: ["member"],
  }),
};
