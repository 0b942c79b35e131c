/** Random valid values of all types that have an encoding. */

import type { Prng } from "../../../src/env/prng.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import {
  type Entry,
  type EntryId,
  type EntryKind,
  indexMax,
  type NodeId,
  type RaftMessage,
} from "../../../src/raft/types.ts";
import type { DirectoryIdentity } from "../../../src/replica/datadir/identity.ts";
import { type Member, type Members, membersOf } from "../../../src/replica/members/members.ts";
import { beginFrame, endFrame, type FrameKind } from "../../../src/rpc/frame.ts";
import { type Hello, type HelloReply, timeMsMax } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { printable } from "../../../src/rpc/printable.ts";
import type { Refusal } from "../../../src/rpc/reply.ts";
import type { FormReply, FormRequest } from "../../../src/server/start/formation-messages.ts";
import type { SessionStamp } from "../../../src/wire/command-head.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import type { RangeRead } from "../../../src/wire/range-read.ts";
import { commandTimeMsMax, sessionNameBytesMax } from "../../../src/wire/state-limits.ts";
import { randomTransaction, randomWideOperation } from "../../unit/kv/random-transaction.ts";
import { randomBytes, randomId, randomNumber, randomText } from "./mutate.ts";
import { randomFollow, randomRoleRecord } from "./standby-values.ts";

/** Returns a copy of the written bytes. */
export function encoded(write: (writer: ByteWriter) => void): Bytes {
  const writer = new ByteWriter();
  write(writer);
  return writer.copy();
}

export function frameOf(kind: FrameKind, number: number, requestId: number, body: Bytes): Bytes {
  return encoded((writer) => {
    const start = beginFrame(writer, kind, number, requestId);
    writer.raw(body);
    endFrame(writer, start);
  });
}

export function randomNodeId(prng: Prng): NodeId {
  return randomId(prng) as NodeId;
}

export function randomHello(prng: Prng): Hello {
  const versionMin = prng.int(0, 3);
  return {
    versionMin,
    versionMax: versionMin + prng.int(0, 3),
    role: prng.pick(["peer", "client"]),
    purpose: prng.pick(["control", "bulk", "client", "form"]),
    clusterId: randomId(prng),
    nodeId: randomId(prng),
  };
}

export function randomHelloReply(prng: Prng): HelloReply {
  return {
    code: prng.pick(["accepted", "version", "cluster", "node", "role", "busy", "state", "removed"]),
    text: printable(randomText(prng, 40)),
    version: prng.int(0, 255),
    clusterId: randomId(prng),
    nodeId: randomId(prng),
    // No server has a later time. Some cases use exactly this limit.
    timeMs: Math.min(randomNumber(prng), timeMsMax),
    keyBytesMax: prng.u32(),
    valueBytesMax: prng.u32(),
    leader: prng.pick(["", "127.0.0.1:5001", "[::1]:5001"]),
    bootId: prng.pick(["", randomId(prng)]),
    servers: Array.from({ length: prng.pick([0, 1, 3, 90]) }, (_, place) => `127.0.0.1:${5001 + place}`).join(
      " ",
    ),
  };
}

export function randomCommand(prng: Prng): LogCommand {
  const session = prng.chance(1, 3) ? undefined : randomSession(prng);
  const filled = (length: number) => new Uint8Array(length).fill(prng.int(0, 2));
  const head = {
    timeMs: Math.min(randomNumber(prng), commandTimeMsMax),
    principal: prng.u32(),
    userGeneration: prng.u32(),
    permissionRevision: randomNumber(prng),
    session,
    idempotency: session && prng.chance(1, 3) ? { key: filled(16), fingerprint: filled(8) } : undefined,
  };
  const key = () => randomBytes(prng, prng.pick([0, 10, 300]));
  const value = () => randomBytes(prng, prng.pick([0, 10, 1000]));
  const type = prng.pick([
    "put",
    "delete",
    "clock",
    "boots",
    "backups",
    "role",
    "follow",
    "transaction",
    "level",
    "renew",
    "expire",
    "test",
  ] as const);
  switch (type) {
    case "put":
      return { type, ...head, key: key(), value: value() };
    case "delete":
      return { type, ...head, key: key() };
    case "clock":
      return { type, ...head, wallMs: Math.min(randomNumber(prng), commandTimeMsMax) };
    case "boots": {
      const boot = () => [randomId(prng), { number: randomNumber(prng), id: randomId(prng) }] as const;
      return { type, ...head, boots: new Map(Array.from({ length: prng.int(0, 3) }, boot)) };
    }
    case "role":
      return { type, ...head, record: randomRoleRecord(prng), isForced: prng.chance(1, 2) };
    case "follow":
      return { type, ...head, follow: randomFollow(prng) };
    case "backups":
      return {
        type,
        ...head,
        version: randomNumber(prng),
        record: value(),
        incarnation: prng.pick([undefined, "00000000000000e1"]),
      };
    case "transaction": {
      const timed = { lease: () => "00000000000000a1", ttlMs: () => 10 + prng.u32(), atMs: () => prng.u32() };
      const drawn = { key, value, number: () => randomNumber(prng), ...(prng.chance(1, 2) ? { timed } : {}) };
      const transaction = randomTransaction(prng, drawn, 3);
      const wide = prng.chance(1, 3) ? [randomWideOperation(prng, { ...drawn, timed })] : [];
      return { type, ...head, transaction: { ...transaction, ifTrue: [...transaction.ifTrue, ...wide] } };
    }
    case "renew":
      return {
        type,
        ...head,
        renewals: [{ principal: prng.u32(), ids: new Uint8Array(8 * prng.int(1, 3)).fill(7) }],
      };
    case "expire":
      return { type, ...head, upToMs: randomNumber(prng), count: prng.int(1, 4096) };
    case "level":
      return { type, ...head, level: prng.int(1, 65_535) };
    case "test":
      return { type, ...head };
  }
}

export function randomRangeRead(prng: Prng): RangeRead {
  const key = () => randomBytes(prng, prng.pick([0, 10, 300]));
  const reads = prng.pick(["records", "keys", "count", "versions"] as const);
  const keys =
    reads === "versions"
      ? [key()]
      : prng.chance(1, 2)
        ? Array.from({ length: prng.int(0, 20) }, key)
        : { start: key(), end: prng.chance(1, 2) ? undefined : key() };
  const numbers = { revision: randomNumber(prng), limit: randomNumber(prng), bytesMax: randomNumber(prng) };
  return { reads, isReverse: prng.chance(1, 2), ...numbers, keys };
}

function randomSession(prng: Prng): SessionStamp {
  const sequence = Math.max(1, randomNumber(prng));
  const name = `s${randomText(prng, sessionNameBytesMax >> 2)}`;
  return {
    name: Buffer.byteLength(name) <= sessionNameBytesMax ? name : "s",
    sequence,
    acknowledged: Math.min(sequence - 1, randomNumber(prng)),
    bornMs: randomNumber(prng),
  };
}

const entryKinds: readonly EntryKind[] = ["noop", "command", "config"];

/** Returns a random term or index. */
function randomPlace(prng: Prng): number {
  return Math.min(randomNumber(prng), indexMax);
}

export function randomMessage(prng: Prng, from: NodeId, to: NodeId): RaftMessage {
  const envelope = { from, to, term: randomPlace(prng) };
  const id = (): EntryId => ({ term: randomPlace(prng), index: randomPlace(prng) });
  const optional = () => prng.pick([undefined, prng.int(1, 1_000_000)]);
  switch (prng.int(1, 8)) {
    case 1:
      return {
        kind: "request-vote",
        ...envelope,
        preVote: prng.chance(1, 2),
        isTransfer: prng.chance(1, 2),
        last: id(),
      };
    case 2:
      return {
        kind: "request-vote-reply",
        ...envelope,
        preVote: prng.chance(1, 2),
        granted: prng.chance(1, 2),
        timeMs: optional(),
      };
    case 3: {
      const prev = { term: Math.min(envelope.term, randomPlace(prng)), index: prng.u32() };
      const entries = randomEntries(prng, prev, envelope.term);
      return { kind: "append-entries", ...envelope, prev, commit: randomPlace(prng), entries };
    }
    case 4:
      return {
        kind: "append-entries-reply",
        ...envelope,
        accepted: prng.chance(1, 2),
        index: randomPlace(prng),
        hint: id(),
      };
    case 5:
      return {
        kind: "heartbeat",
        ...envelope,
        commit: randomPlace(prng),
        context: randomNumber(prng),
        timeMs: optional(),
        held: randomPlace(prng),
      };
    case 6:
      return { kind: "install-snapshot", ...envelope, start: id() };
    case 7:
      return { kind: "timeout-now", ...envelope };
    default:
      return {
        kind: "heartbeat-reply",
        ...envelope,
        context: randomNumber(prng),
        timeMs: optional(),
        revisionInUse: optional(),
      };
  }
}

function randomEntries(prng: Prng, prev: EntryId, termMax: number): Entry[] {
  const entries: Entry[] = [];
  let term = prev.term;
  for (let count = prng.int(0, 6); count > 0; count--) {
    term = Math.min(termMax, term + prng.int(0, 2));
    const index = prev.index + 1 + entries.length;
    entries.push({ kind: prng.pick(entryKinds), term, index, data: randomBytes(prng, 60) });
  }
  return entries;
}

export function randomMembers(prng: Prng): Members {
  const address = () => prng.pick(["127.0.0.1:5001", "[::1]:65535", "db1.example:1"]);
  const known = () => ({
    ...{ nodeId: randomNodeId(prng), address: address() },
    ...(prng.chance(1, 2) && { name: prng.pick(["alpha", "b.example", "c-3_x"]) }),
    ...(prng.chance(1, 4) && { laterFields: laterFields(prng) }),
  });
  const member = (): Member => ({
    ...known(),
    ...(prng.chance(1, 2) && { peerAddress: address() }),
    ...(prng.chance(1, 4) && { level: prng.int(2, 65_535) }),
    ...(prng.chance(1, 4) && { etcdUrl: `https://${address()}` }),
    ...(prng.chance(1, 4) && { replaces: randomNodeId(prng), rejoins: [prng.int(0, 1 << 30)] }),
    ...(prng.chance(1, 8) && { mayLeave: true }),
    ...(prng.chance(1, 4) && {
      peerUrls: [`https://${address()}`],
      clientUrls: [`http://${address()}`, "unix:///run/a"],
    }),
    ...(prng.chance(1, 8) && { claimant: randomNodeId(prng), wantsVote: true }),
    role: prng.pick(["voter", "incoming", "outgoing", "learner"]),
  });
  const removed = Array.from({ length: prng.int(0, 3) }, known);
  const reserved: Member[] = prng.chance(1, 4) ? [{ ...member(), role: "learner", isUnclaimed: true }] : [];
  return membersOf(Array.from({ length: prng.int(0, 7) }, member), removed, reserved);
}

/** Fields of a member that this build does not know. */
function laterFields(prng: Prng): Uint8Array {
  return encoded((writer) => {
    for (let tag = prng.int(17, 18); tag < 21; tag += prng.int(1, 4)) {
      writer.u8(tag);
      writer.bytes(randomBytes(prng, 20));
    }
  });
}

export function randomFormRequest(prng: Prng): FormRequest {
  return {
    place: randomNumber(prng),
    nodeId: randomNodeId(prng),
    servers: randomText(prng, 200),
    backup: prng.pick(["", "ab".repeat(32)]),
    prepare: prng.chance(1, 2) ? { clusterId: randomId(prng), members: randomMembers(prng) } : undefined,
  };
}

export function randomFormReply(prng: Prng): FormReply {
  return {
    place: randomNumber(prng),
    nodeId: randomNodeId(prng),
    backup: prng.pick(["", "ab".repeat(32)]),
    state: prng.pick(["alone", "forming", "formed"]),
    clusterId: randomId(prng),
    accepted: prng.chance(1, 2),
    text: randomText(prng, 200),
    level: prng.int(1, 65_535),
    ...(prng.chance(1, 2) && { stance: prng.pick(["majority", "importing"] as const) }),
    ...(prng.chance(1, 2) && { token: `t${randomText(prng, 40)}` }),
    ...(prng.chance(1, 2) && { reserved: "a:1 b:2" }),
  };
}

export function randomIdentity(prng: Prng): DirectoryIdentity {
  return {
    state: prng.pick(["alone", "forming", "formed", "joined", "restoring", "prepared"]),
    place: randomNumber(prng),
    nodeId: randomNodeId(prng),
    clusterId: randomId(prng),
    members: randomMembers(prng),
    origin: prng.chance(1, 2)
      ? { checksum: "ab".repeat(32), servers: randomText(prng, 200), level: prng.int(1, 65_535) }
      : undefined,
  };
}

export function randomRefusal(prng: Prng): Refusal {
  return {
    retryable: prng.chance(1, 2),
    wasProposed: prng.chance(1, 2),
    leader: prng.pick(["", "127.0.0.1:5001", randomText(prng, 30)]),
    text: printable(randomText(prng, 200)),
    ...(prng.chance(1, 2) && { oldestRevision: randomNumber(prng) }),
  };
}

/** Returns the number of a method. Most of them exist. */
export function randomMethod(prng: Prng): number {
  return prng.chance(1, 8) ? prng.int(0, 255) : prng.pick(Object.values(method));
}
