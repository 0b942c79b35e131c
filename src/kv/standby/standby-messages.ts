/**
 * The requests of the method Standby, and their answers. Operators send `plan`, `promote`, `abort`, `detach` and `compare`
 * to the leader of a standby. Members ask each other `probe` and `start`. A cluster sends the others to any member of the
 * other one. Version 0.9.0 refuses `summary`, `probe` and `start` with NoKeyValue.
 *
 *     request  := type u8, its fields in the order of `StandbyRequest`
 *     answer   := text                                          JSON; keys are hexadecimal
 *               | cluster id, record, index varint, wallMs varint               describe, fence, lift
 *               | count varint, (key bytes, key record)*, hasNext u8, [key bytes]      page
 */
import { unreachable } from "../../lib/assert.ts";
import { type Bytes, emptyBytes, fromHex, toHex } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { ComparedRange, OtherCluster, PromotionPlan } from "../../lib/standby-status.ts";
import { decodeKeyRecord, encodeKeyRecord, type KeyRecord } from "../key-record.ts";
import {
  decodeOtherCluster,
  decodeRoleRecord,
  encodeOtherCluster,
  encodeRoleRecord,
  type RoleRecord,
} from "./role-record.ts";

export type StandbyRequest =
  | { readonly type: "plan" }
  | { readonly type: "abort" }
  | { readonly type: "detach"; readonly isForced: boolean }
  | { readonly type: "describe" }
  | { readonly type: "summary" }
  | { readonly type: "probe" }
  | { readonly type: "start" }
  /** It can be repeated. `epoch` is that of the plan. */
  | { readonly type: "promote"; readonly epoch: number; readonly isForced: boolean }
  /** The first `compare` has revision 0, and the later ones that of its answer. */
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
  /** Absent if the history no longer has it. */
  readonly wallMs?: number | undefined;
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
  /** `liftProblem` says why the source may still be fenced. */
  readonly abort: { readonly wasPromoting: boolean; readonly liftProblem?: string };
  /** `leases` counts the inherited ones that have begun to run out. Version 0.9.0 does not tell `detached`. */
  readonly detach: { readonly leases: number; readonly detached?: boolean };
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

const types: readonly StandbyRequest["type"][] = [
  ...(["plan", "promote", "abort", "detach", "compare", "describe", "fence", "lift", "page"] as const),
  ...(["summary", "probe", "start"] as const),
];
const jsonBytesMax = 16 * 1024 * 1024;

export function changesRole({ type }: StandbyRequest): boolean {
  return ["promote", "abort", "detach", "fence", "lift"].includes(type);
}

export function encodeStandbyRequest(writer: ByteWriter, request: StandbyRequest): void {
  writer.u8(types.indexOf(request.type));
  if ("epoch" in request) writer.varint(request.epoch);
  if ("isForced" in request) writer.u8(Number(request.isForced));
  if ("start" in request) {
    writer.varint(request.revision);
    writer.bytes(request.start);
  }
  if ("attempt" in request) writer.id(request.attempt);
  if ("successor" in request) {
    writer.id(request.clusterId);
    encodeOtherCluster(writer, request.successor);
  }
}

/** Throws DecodeError. */
export function decodeStandbyRequest(reader: ByteReader): StandbyRequest {
  const type = types[reader.u8()];
  switch (type) {
    case undefined:
      throw new DecodeError("a request about a standby is of an unknown kind");
    case "plan":
    case "abort":
    case "describe":
    case "summary":
    case "probe":
    case "start":
      return { type };
    case "detach":
      return { type, isForced: reader.u8() !== 0 };
    case "promote":
      return { type, epoch: reader.varint(), isForced: reader.u8() !== 0 };
    case "compare":
    case "page":
      return { type, revision: reader.varint(), start: reader.copiedBytes() };
    case "fence":
      return { type, attempt: reader.id(), clusterId: reader.id(), successor: decodeOtherCluster(reader) };
    case "lift":
      return { type, attempt: reader.id() };
    default:
      return unreachable(type);
  }
}

export function encodeStandbyAnswer(writer: ByteWriter, answer: StandbyAnswer): void {
  if ("record" in answer) {
    writer.id(answer.clusterId);
    encodeRoleRecord(writer, answer.record);
    writer.varint(answer.index);
    writer.varint(answer.wallMs);
  } else if ("rows" in answer) {
    writer.varint(answer.rows.length);
    for (const { key, record } of answer.rows) {
      writer.bytes(key);
      encodeKeyRecord(writer, record);
    }
    writer.u8(Number(answer.next !== undefined));
    if (answer.next !== undefined) writer.bytes(answer.next);
  } else writer.text(JSON.stringify(answer, withHexKeys));
}

/** Throws DecodeError. */
export function decodeStandbyAnswer(reader: ByteReader, type: StandbyRequest["type"]): StandbyAnswer {
  if (type === "describe" || type === "fence" || type === "lift")
    return {
      clusterId: reader.id(),
      record: decodeRoleRecord(reader),
      index: reader.varint(),
      wallMs: reader.varint(),
    };
  if (type === "page") {
    const rows: RecordPage["rows"][number][] = [];
    for (let count = reader.varint(); count > 0; count--)
      rows.push({ key: reader.bytes(), record: decodeKeyRecord(reader) });
    return { rows, next: reader.u8() === 0 ? undefined : reader.bytes() };
  }
  try {
    return JSON.parse(reader.text(jsonBytesMax), (name, value) =>
      isKeyField(name) ? (fromHex(String(value)) ?? emptyBytes) : value,
    );
  } catch (error) {
    throw error instanceof SyntaxError ? new DecodeError("it is no JSON") : error;
  }
}

/** A Buffer turns itself into JSON before a replacer sees it, so the bytes are taken from their owner. */
function withHexKeys(this: Record<string, unknown>, name: string, value: unknown): unknown {
  return isKeyField(name) && value !== undefined ? toHex(this[name] as Bytes) : value;
}

function isKeyField(name: string): boolean {
  return name === "key" || name === "next";
}
