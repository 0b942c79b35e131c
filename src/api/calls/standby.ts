/**
 * The requests of the call Standby, and their answers. Operators send `plan`, `promote`, `force`, `abort`, `detach` and
 * `compare` to the leader of a standby. Members ask each other `probe` and `start`. A cluster sends the others to any member
 * of the other one.
 */

import { type Bytes, emptyBytes, fromHex, toHex } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import type { ComparedRange, ForcePurpose, OtherCluster, PromotionPlan } from "../../lib/standby-status.ts";
import { method } from "../../rpc/method.ts";
import { standbyLevel } from "../../wire/feature-level.ts";
import { decodeKeyRecord, encodeKeyRecord, type KeyRecord } from "../../wire/key-record.ts";
import {
  decodeOtherCluster,
  decodeRoleRecord,
  encodeOtherCluster,
  encodeRoleRecord,
  type RoleRecord,
} from "../../wire/standby/role-record.ts";
import { declareCall } from "../call.ts";
import { type Codec, codec } from "../codec.ts";

export type StandbyRequest =
  | { readonly type: "plan" }
  | { readonly type: "abort" }
  | { readonly type: "detach"; readonly isForced: boolean }
  | { readonly type: "describe" }
  | { readonly type: "summary" }
  | { readonly type: "probe" }
  | { readonly type: "start" }
  /** Promotes the standby. `epoch` comes from the answer to `plan`. Safe to repeat. */
  | { readonly type: "promote"; readonly epoch: number; readonly isForced: boolean }
  /** Promotes by force. Without a purpose, it is a failover, and is refused if the plan has `needsPurpose`. */
  | { readonly type: "force"; readonly epoch: number; readonly purpose: ForcePurpose | undefined }
  /**
   * Compares one page of keys with the source. The first request has revision 0, and later ones the revision of the first
   * answer.
   */
  | { readonly type: "compare"; readonly revision: number; readonly start: Bytes }
  | { readonly type: "page"; readonly revision: number; readonly start: Bytes }
  | {
      readonly type: "fence";
      readonly attempt: string;
      readonly clusterId: string;
      readonly successor: OtherCluster;
    }
  | { readonly type: "lift"; readonly attempt: string };

export interface DescribedCluster {
  readonly clusterId: string;
  readonly record: RoleRecord;
  readonly index: number;
  readonly wallMs: number;
}

/** The last write of a cluster. */
export interface SideSummary {
  readonly revision: number;
  /** The wall time of the last write. Absent if the history no longer has that revision. */
  readonly wallMs?: number | undefined;
  readonly compactRevision: number;
  /** Whether the cluster answers reads but cannot commit, as on full disks. */
  readonly isStalled?: boolean;
}

/** What one member finds at `standby.of`. */
export interface SourceProbe {
  /** Absent if no cluster answers there. */
  readonly clusterId?: string;
  /** Whether a cluster runs there that refuses this member. */
  readonly isRefused: boolean;
}

export interface RecordPage {
  readonly rows: readonly { readonly key: Bytes; readonly record: KeyRecord }[];
  /** Where the next page begins. Undefined after the last one. */
  readonly next: Bytes | undefined;
}

export interface StandbyAnswers {
  readonly plan: PromotionPlan;
  readonly promote: PromotionPlan;
  readonly force: PromotionPlan;
  /** `liftProblem` says why the source may still be fenced. */
  readonly abort: { readonly wasPromoting: boolean; readonly liftProblem?: string };
  /** `leases` counts the leases inherited from etcd whose TTL has now started. */
  readonly detach: { readonly leases: number; readonly detached: boolean };
  readonly compare: ComparedRange;
  readonly describe: DescribedCluster;
  readonly fence: DescribedCluster;
  readonly lift: DescribedCluster;
  readonly page: RecordPage;
  readonly summary: SideSummary;
  readonly probe: SourceProbe;
  /** See `ClusterStart`. */
  readonly start: { readonly isStarting: boolean };
}

export type StandbyAnswer = StandbyAnswers[StandbyRequest["type"]];

const jsonBytesMax = 16 * 1024 * 1024;

function changesRole({ type }: StandbyRequest): boolean {
  return ["promote", "force", "abort", "detach", "fence", "lift"].includes(type);
}

const { struct, varint, id, flag, bytes } = codec;
export const otherClusterCodec: Codec<OtherCluster> = { write: encodeOtherCluster, read: decodeOtherCluster };
export const roleRecordCodec: Codec<RoleRecord> = { write: encodeRoleRecord, read: decodeRoleRecord };

const purposes = [undefined, "failover", "drill"] as const;
const purpose: Codec<ForcePurpose | undefined> = {
  write: (writer, value) => writer.u8(purposes.indexOf(value)),
  read(reader) {
    const index = reader.u8();
    if (index >= purposes.length) throw new DecodeError("a forced promotion has an unknown purpose");
    return purposes[index];
  },
};

/** The requests of 0.16.0 have this byte. Only `force` promotes by force, because it states a purpose. */
const neverForced = codec.checked(flag, (isForced) => isForced && "a planned promotion is marked as forced");

const request = codec.union<StandbyRequest>("a request about a standby is of an unknown kind", {
  plan: {},
  promote: { epoch: varint, isForced: neverForced },
  abort: {},
  detach: { isForced: flag },
  compare: { revision: varint, start: bytes },
  describe: {},
  fence: { attempt: id, clusterId: id, successor: otherClusterCodec },
  lift: { attempt: id },
  page: { revision: varint, start: bytes },
  summary: {},
  probe: {},
  start: {},
  force: { epoch: varint, purpose },
});

const described = struct<DescribedCluster>({
  clusterId: id,
  record: roleRecordCodec,
  index: varint,
  wallMs: varint,
});
const page = struct<RecordPage>({
  rows: codec.list(
    struct({ key: bytes, record: { write: encodeKeyRecord, read: (reader) => decodeKeyRecord(reader) } }),
  ),
  next: {
    write(writer, key) {
      writer.u8(Number(key !== undefined));
      if (key !== undefined) writer.bytes(key);
    },
    read: (reader) => (reader.u8() === 0 ? undefined : reader.bytes()),
  },
});
/** Keys are hexadecimal. */
const json: Codec<StandbyAnswer> = {
  write: (writer, answer) => writer.text(JSON.stringify(answer, withHexKeys)),
  read(reader) {
    try {
      return JSON.parse(reader.text(jsonBytesMax), (name, value) =>
        isKeyField(name) ? (fromHex(String(value)) ?? emptyBytes) : value,
      );
    } catch (error) {
      throw error instanceof SyntaxError ? new DecodeError("it is no JSON") : error;
    }
  },
};
const binary: { readonly [Type in keyof StandbyAnswers]?: Codec<StandbyAnswers[Type]> } = {
  describe: described,
  fence: described,
  lift: described,
  page,
};

export const standbyCall = declareCall<StandbyRequest, StandbyAnswer>({
  id: method.standby,
  request,
  response: ({ type }) => binary[type] ?? json,
  permission: "standby",
  route: "prefers-leader",
  servers: ["member"],
  level: standbyLevel,
  needsUsers: true,
  isChange: changesRole,
  audit: (standby) => (changesRole(standby) ? { standby } : undefined),
});

/** A Buffer turns itself into JSON before a replacer sees it, so the bytes are taken from their owner. */
function withHexKeys(this: Record<string, unknown>, name: string, value: unknown): unknown {
  return isKeyField(name) && value !== undefined ? toHex(this[name] as Bytes) : value;
}

function isKeyField(name: string): boolean {
  return name === "key" || name === "next";
}
