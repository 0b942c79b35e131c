/**
 * All decoders of message bodies: hellos, requests, replies, commands, results, Raft messages, formation, members. For
 * any bytes, a decoder must return a value or throw a DecodeError. All numbers in a value must be safe integers. A value
 * must stay the same when it is encoded and decoded again.
 */

import { adminCalls } from "../../../src/api/admin-calls.ts";
import { replyOf } from "../../../src/api/call-reply.ts";
import type { ChangeMembers, NamedMember } from "../../../src/api/calls/members.ts";
import { userListOf } from "../../../src/client/users/user-list.ts";
import { readNotice } from "../../../src/client/watch/watch-connection.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { userKey } from "../../../src/kv/keys.ts";
import { writeLeasePage } from "../../../src/kv/lease/lease-page.ts";
import { writePage } from "../../../src/kv/page-writer.ts";
import { emptyState } from "../../../src/kv/state.ts";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { decodeRecord, encodeRecord, valueOfRecord } from "../../../src/leveldb/record.ts";
import { type Bytes, concatBytes, copyBytes, emptyBytes } from "../../../src/lib/bytes.ts";
import { ByteReader, DecodeError } from "../../../src/lib/codec.ts";
import { indexMax, type NodeId, type RaftMessage } from "../../../src/raft/types.ts";
import { RecordReader, writeEntry, writeHardState } from "../../../src/raftlog/records.ts";
import {
  type BootMessage,
  decodeBootMessage,
  encodeBootMessage,
} from "../../../src/replica/boots/boot-messages.ts";
import { decodeMembers, encodeMembers } from "../../../src/replica/members/members.ts";
import { decodeMessage, encodeMessage, raftMethods } from "../../../src/replica/peers/raft-messages.ts";
import {
  type Boot,
  decodeHello,
  decodeHelloReply,
  encodeHello,
  encodeHelloReply,
} from "../../../src/rpc/hello.ts";
import {
  type AnswerHead,
  decodeAnswerHead,
  decodeRefusal,
  encodeAnswerHead,
  encodeRefusal,
} from "../../../src/rpc/reply.ts";
import { decodeRequestHead, encodeRequestHead } from "../../../src/rpc/request.ts";
import {
  decodeFormReply,
  decodeFormRequest,
  encodeFormReply,
  encodeFormRequest,
} from "../../../src/server/start/formation-messages.ts";
import { checkCommand, decodeCommand, encodeCommand, usersCommand } from "../../../src/wire/command.ts";
import { leaseLevel } from "../../../src/wire/feature-level.ts";
import {
  decodeEventPage,
  decodeOrders,
  encodeEventPage,
  encodeOrder,
} from "../../../src/wire/history/watch-messages.ts";
import { decodeLeasePage, leasesRead } from "../../../src/wire/lease/lease-read.ts";
import { decodePage, decodeRangeRead, encodeRangeRead } from "../../../src/wire/range-read.ts";
import { isDecided, statuses, statusOf } from "../../../src/wire/result-status.ts";
import { decodeUserChange } from "../../../src/wire/users/user-change.ts";
import { decodeUserRow, encodeUserRow, keyOfUserRow } from "../../../src/wire/users/user-rows.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { bytesTarget, ensure, ensureEqual, withinMemory } from "./fuzzer.ts";
import { randomBytes, randomId, randomNumber, randomOrMutated, randomText } from "./mutate.ts";
import {
  randomDescription,
  randomFeedAnswer,
  randomFeedRequest,
  randomRecordPage,
  randomStandbyRequest,
} from "./standby-values.ts";
import { encodeRows, randomRows, randomSnapshotHead } from "./transfer-values.ts";
import { randomCredential, randomGrant, randomUserChange, randomUserRow } from "./user-values.ts";
import {
  encoded,
  randomCommand,
  randomFormReply,
  randomFormRequest,
  randomHello,
  randomHelloReply,
  randomMembers,
  randomMessage,
  randomRangeRead,
  randomRefusal,
} from "./values.ts";
import { randomEventPage, randomNotice, randomOrders } from "./watch-values.ts";

/** One decoder. `again` decodes a body and encodes the value again, when there is an encoder. */
interface Decoder {
  readonly name: string;
  readonly draw: (prng: Prng) => Bytes;
  readonly decode: (bytes: Bytes) => unknown;
  readonly again: ((bytes: Bytes) => Bytes) | undefined;
}

/** Makes a decoder from an encoder and a decoder of the same value. */
function pair<Value>(
  name: string,
  draw: (prng: Prng) => Value,
  encode: (value: Value) => Bytes,
  decode: (bytes: Bytes) => Value,
): Decoder {
  return {
    name,
    decode,
    again: (bytes) => encode(decode(bytes)),
    draw(prng) {
      const value = draw(prng);
      const bytes = encode(value);
      ensureEqual(decode(bytes), value, `a ${name} that was encoded is decoded as it was`);
      return bytes;
    },
  };
}

const from = "00000000000000a1" as NodeId;
const to = "00000000000000b2" as NodeId;

/** A Raft message. Its method is in the header of the frame, and here it is the first byte of the body. */
const raftMessage = pair(
  "message of Raft",
  (prng) => randomMessage(prng, from, to),
  encodeRaftMessage,
  (bytes) => decodeMessage(bytes[0] ?? 0, new ByteReader(bytes, Math.min(1, bytes.length)), from, to),
);

function encodeRaftMessage(message: RaftMessage): Bytes {
  return encoded((writer) => {
    writer.u8(raftMethods[message.kind]);
    encodeMessage(writer, message);
  });
}

/** Log entries with indexes up to the highest allowed index, and above it. */
const lastIndexes: Decoder = {
  ...raftMessage,
  draw(prng) {
    const prev = { term: 1, index: indexMax - prng.int(0, 4) };
    const entries = Array.from(
      { length: prng.int(0, 6) },
      (_, at) => ({ kind: "noop", term: 1, index: prev.index + 1 + at, data: emptyBytes }) as const,
    );
    return encodeRaftMessage({ kind: "append-entries", from, to, term: 1, prev, commit: 0, entries });
  },
};

const requestHead: Decoder = {
  name: "request head",
  draw: (prng) =>
    concatBytes([encoded((writer) => encodeRequestHead(writer, randomNumber(prng))), randomBytes(prng, 20)]),
  decode(bytes) {
    const { remainingMs } = decodeRequestHead(new ByteReader(bytes));
    ensure(remainingMs <= 86_400_000, "nobody waits longer than a day");
    return { remainingMs };
  },
  again: undefined,
};

/**
 * A reply, as the client reads it. It must become an answer or a failure, whatever the server has sent, and must never
 * throw.
 */
const clientReply: Decoder = {
  name: "reply",
  draw: (prng) =>
    encoded((writer) => {
      const status = prng.int(0, statuses.length);
      const decided = statusOf(status);
      if (decided === undefined || !isDecided(decided)) encodeRefusal(writer, status, randomRefusal(prng));
      else {
        encodeAnswerHead(writer, status, { term: randomNumber(prng), revision: randomNumber(prng) });
        writer.bytes(randomBytes(prng, 200));
      }
    }),
  decode: (bytes) =>
    replyOf(
      { ok: true, body: bytes },
      {
        read: (payload) => ({
          value: payload.bytes(),
          life: payload.remaining > 0 ? [payload.varint(), payload.varint(), payload.varint()] : [],
        }),
      },
    ),
  again: undefined,
};

/** The payload of a batch in the Raft log, decoded to its entries. */
const batchPayload: Decoder = {
  name: "payload of a batch",
  draw: (prng) =>
    encoded((writer) => {
      if (prng.chance(1, 2))
        writeHardState(writer, {
          term: randomNumber(prng),
          vote: prng.chance(1, 2) ? to : undefined,
          commit: randomNumber(prng),
        });
      const message = randomMessage(prng, from, to);
      if (message.kind === "append-entries") for (const entry of message.entries) writeEntry(writer, entry);
    }),
  decode(bytes) {
    const records = new RecordReader(bytes);
    const entries = [];
    while (records.next()) entries.push(records.entry());
    return { hardState: records.hardState, entries };
  },
  again: undefined,
};

const leasePage: Decoder = {
  name: "page of leases",
  draw: (prng) =>
    encoded((writer) => {
      const state = emptyState(new MapStore(), leaseLevel);
      for (const id of [from, to]) state.leases.grant(id, prng.int(10, 100_000), prng.u32(), 1);
      writeLeasePage(
        writer,
        state,
        leasesRead(),
        { bytesMax: prng.int(1, 30), hasTime: () => true },
        prng.u32(),
      );
    }),
  decode: (bytes) => decodeLeasePage(new ByteReader(bytes)),
  again: undefined,
};

/** A page of a range. The first byte of the body says what was read. */
const page: Decoder = {
  name: "page",
  draw: (prng) =>
    encoded((writer) => {
      const read = { ...randomRangeRead(prng), revision: 0 };
      const store = new MapStore();
      for (let count = prng.int(0, 4); count > 0; count--)
        store.put(
          userKey(randomBytes(prng, 10)),
          randomBytes(prng, 30),
          Math.max(1, randomNumber(prng)),
          prng.pick([{}, { lease: to }, { lease: to, expires: 300 }]),
        );
      writer.u8(pagesOf.indexOf(read.reads as (typeof pagesOf)[number]));
      writePage(writer, store, read, randomNumber(prng), { bytesMax: 30, hasTime: () => true });
    }),
  decode: (bytes) =>
    decodePage(new ByteReader(bytes, Math.min(1, bytes.length)), pagesOf[(bytes[0] ?? 0) % pagesOf.length]!),
  again: undefined,
};
const pagesOf = ["records", "keys", "count", "versions"] as const;

const storedRecord: Decoder = {
  name: "record of the store",
  draw: (prng) =>
    encodeRecord({
      isTombstone: prng.chance(1, 5),
      isComplete: prng.chance(1, 2),
      created: randomNumber(prng),
      count: randomNumber(prng),
      lease: prng.chance(1, 2) ? undefined : "ff80000000000001",
      expires: prng.chance(1, 2) ? undefined : randomNumber(prng),
      value: randomBytes(prng, 50),
    }),
  decode(bytes) {
    const record = decodeRecord(bytes);
    ensureEqual(
      valueOfRecord(bytes),
      record.isTombstone ? undefined : record.value,
      "the two readers of a record agree on its value",
    );
    return record;
  },
  again: undefined,
};

/** For an encoder that takes a writer, and a decoder that takes a reader. */
function written(name: string, draw, encode, decode): Decoder {
  return pair(
    name,
    draw,
    (value) => encoded((writer) => encode(writer, value)),
    (bytes) => decode(new ByteReader(bytes)),
  );
}

const [describedCodec, recordPageCodec] = ["describe", "page"].map((type) =>
  adminCalls.standby.response({ type }),
);

const decoders: readonly Decoder[] = [
  raftMessage,
  pair(
    "change of the users",
    randomUserChange,
    (change) => usersCommand(change),
    (bytes) => {
      checkCommand(bytes);
      return decodeUserChange(new ByteReader(bytes, 27));
    },
  ),
  pair(
    "credential",
    randomCredential,
    (value) => encoded((writer) => adminCalls.login.request.write(writer, value)),
    (bytes) => adminCalls.login.request.read(new ByteReader(bytes)),
  ),
  pair(
    "grant",
    randomGrant,
    (value) => encoded((writer) => adminCalls.login.response.write(writer, value)),
    (bytes) => adminCalls.login.response.read(new ByteReader(bytes)),
  ),
  pair(
    "row about users",
    randomUserRow,
    (row) => concatBytes([keyOfUserRow(row), encodeUserRow(row)]),
    (bytes) => decodeUserRow(bytes.subarray(0, 2), bytes.subarray(2)),
  ),
  lastIndexes,
  requestHead,
  clientReply,
  written(
    "request about a standby",
    randomStandbyRequest,
    adminCalls.standby.request.write,
    adminCalls.standby.request.read,
  ),
  written("description of a source", randomDescription, describedCodec.write, describedCodec.read),
  written("page of a source", randomRecordPage, recordPageCodec.write, recordPageCodec.read),
  written(
    "request for a feed",
    randomFeedRequest,
    adminCalls.feed.request.write,
    adminCalls.feed.request.read,
  ),
  written(
    "answer of a feed",
    randomFeedAnswer,
    adminCalls.feed.response.write,
    adminCalls.feed.response.read,
  ),
  batchPayload,
  storedRecord,
  pair(
    "hello",
    randomHello,
    (hello) => encoded((writer) => encodeHello(writer, hello)),
    (bytes) => decodeHello(new ByteReader(bytes)),
  ),
  pair(
    "answer to a hello",
    randomHelloReply,
    (reply) => encoded((writer) => encodeHelloReply(writer, { ...reply, code: knownCode(reply.code) })),
    (bytes) => {
      const reply = decodeHelloReply(new ByteReader(bytes));
      ensure(
        !/\p{C}/u.test(reply.text + reply.leader + reply.servers),
        "texts of strangers hold no control characters",
      );
      return { ...reply, code: knownCode(reply.code) };
    },
  ),
  pair(
    "head of an answer",
    (prng) =>
      ({
        term: randomNumber(prng),
        revision: randomNumber(prng),
        ageMs: undefined,
        wallMs: undefined,
      }) as AnswerHead,
    (head) => encoded((writer) => encodeAnswerHead(writer, 0, head)),
    (bytes) => ({
      ageMs: undefined,
      wallMs: undefined,
      ...decodeAnswerHead(new ByteReader(bytes, Math.min(1, bytes.length))),
    }),
  ),
  pair(
    "refusal",
    randomRefusal,
    (refusal) => encoded((writer) => encodeRefusal(writer, 2, refusal)),
    (bytes) => decodeRefusal(new ByteReader(bytes, Math.min(1, bytes.length))),
  ),
  pair(
    "command",
    randomCommand,
    (command) => encoded((writer) => encodeCommand(writer, command)),
    (bytes) => {
      const problem = problemOf(() => checkCommand(bytes));
      const sameProblem = problemOf(() => decodeCommand(bytes));
      ensure(
        (problem === undefined) === (sameProblem === undefined),
        `a command that is checked is one that can be decoded: ${problem}, ${sameProblem}`,
      );
      // A plain object, as the ones that are drawn.
      return { ...decodeCommand(bytes) };
    },
  ),
  pair(
    "range-read",
    randomRangeRead,
    (read) => encoded((writer) => encodeRangeRead(writer, read)),
    (bytes) => decodeRangeRead(new ByteReader(bytes)),
  ),
  page,
  leasePage,
  pair(
    "list of orders for watches",
    randomOrders,
    (orders) =>
      encoded((writer) => {
        for (const order of orders) encodeOrder(writer, order);
      }),
    (bytes) => decodeOrders(new ByteReader(bytes)),
  ),
  pair(
    "page of events",
    randomEventPage,
    (events) => encoded((writer) => encodeEventPage(writer, events)),
    (bytes) => decodeEventPage(new ByteReader(bytes)),
  ),
  {
    name: "list of users",
    draw: (prng) => {
      const odd = (value: unknown) => (prng.chance(1, 8) ? prng.pick([null, 1, "x", [], [null], {}]) : value);
      const permissions = [
        { access: "read", startHex: "61", endHex: prng.pick(["6100", "62", "7a", undefined]) },
      ];
      const view = { user: "a", users: [{ name: "a", roles: ["r"] }], roles: [{ name: "r", permissions }] };
      return encoded((writer) => writer.text(JSON.stringify(view, (_, value) => odd(value))));
    },
    decode: (bytes) => userListOf(new ByteReader(bytes).text(bytes.length)),
    again: undefined,
  },
  {
    name: "notice to a watch",
    draw: randomNotice,
    decode: (bytes) => readNotice(new ByteReader(bytes)),
    again: undefined,
  },
  pair(
    "question of formation",
    randomFormRequest,
    (request) => encoded((writer) => encodeFormRequest(writer, request)),
    (bytes) => decodeFormRequest(new ByteReader(bytes)),
  ),
  pair(
    "answer of formation",
    randomFormReply,
    (reply) => encoded((writer) => encodeFormReply(writer, reply)),
    (bytes) => decodeFormReply(new ByteReader(bytes)),
  ),
  pair(
    "message about boots",
    randomBootMessage,
    (message) => encoded((writer) => encodeBootMessage(writer, message)),
    (bytes) => decodeBootMessage(new ByteReader(bytes)),
  ),
  pair("list of members", randomMembers, encodeMembers, decodeMembers),
  pair(
    "change of members",
    (prng): ChangeMembers => {
      const named = (): NamedMember => ({ nodeId: randomId(prng), address: randomText(prng, 100) });
      const some = () => Array.from({ length: prng.int(0, 3) }, named);
      return {
        promote: some(),
        remove: some(),
        replace: Array.from({ length: prng.int(0, 3) }, () => ({ old: named(), new: named() })),
        peer: undefined,
      };
    },
    (change) => encoded((writer) => adminCalls.changeMembers.request.write(writer, change)),
    (bytes) => adminCalls.changeMembers.request.read(new ByteReader(bytes)),
  ),
  pair(
    "request to join",
    (prng) => ({
      ...{ nodeId: randomId(prng), address: randomText(prng, 100) },
      ...(prng.chance(1, 2) && { peerAddress: `a${randomText(prng, 100)}` }),
      ...(prng.chance(1, 2) && { level: prng.int(2, 65_535) }),
      ...(prng.chance(1, 2) && { name: "alpha" }),
    }),
    (join) => encoded((writer) => adminCalls.join.request.write(writer, join)),
    (bytes) => adminCalls.join.request.read(new ByteReader(bytes)),
  ),
  pair(
    "head of a snapshot",
    randomSnapshotHead,
    (head) => encoded((writer) => adminCalls.openSnapshot.response.write(writer, head)),
    (bytes) => adminCalls.openSnapshot.response.read(new ByteReader(bytes)),
  ),
  pair(
    "piece of a snapshot",
    (prng) => ({
      rows: randomBytes(prng, 100),
      end: prng.chance(1, 2) ? { rowCount: randomNumber(prng), crc: prng.u32() } : undefined,
    }),
    (piece) => encoded((writer) => adminCalls.readSnapshot.response.write(writer, piece)),
    (bytes) => adminCalls.readSnapshot.response.read(new ByteReader(bytes)),
  ),
  pair(
    "chunk of rows",
    randomRows,
    (rows) => encodeRows(rows),
    (bytes) => [...decodeRows(bytes)],
  ),
];

/** Replaces the code "unknown", because this version has no number for the codes of later versions. */
function knownCode<Code extends string>(code: Code | "unknown"): Code | "version" {
  return code === "unknown" ? "version" : code;
}

/** Draws a body. The first byte of the input chooses the decoder. */
function drawBody(prng: Prng): Bytes {
  const at = prng.int(0, decoders.length - 1);
  return concatBytes([Uint8Array.of(at), randomOrMutated(prng, () => decoders[at]!.draw(prng))]);
}

function checkBody(input: Bytes): void {
  const decoder = decoders[(input[0] ?? 0) % decoders.length]!;
  const body = input.subarray(1);
  const before = copyBytes(body);
  let value: unknown;
  withinMemory(body.length, () => {
    value = decodedOr(undefined, () => decoder.decode(body));
  });
  ensureEqual(body, before, `reading a ${decoder.name} changes none of its bytes`);
  if (value === undefined) return;
  ensureWhole(value, decoder.name);
  const { again } = decoder;
  if (again === undefined) return;
  // The first decoding replaces invalid UTF-8, which can make a text too long. Only then may the second decoding refuse
  // it.
  const second = again(body);
  const secondValue = decodedOr(undefined, () => decoder.decode(second));
  if (secondValue !== undefined && !hasReplacedText(value))
    ensureEqual(secondValue, value, `a ${decoder.name} is the same when it is encoded and decoded again`);
  ensure(secondValue !== undefined || hasReplacedText(value), `a ${decoder.name} can be decoded again`);
}

function decodedOr<Value>(otherwise: Value, decode: () => Value): Value {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) return otherwise;
    throw error;
  }
}

/**
 * Checks that all numbers in a value are safe integers. Larger numbers would be rounded, and comparisons with NaN are
 * always false.
 */
function ensureWhole(value: unknown, name: string): void {
  if (typeof value === "number")
    ensure(Number.isSafeInteger(value) && value >= 0, `a ${name} holds whole numbers, found ${value}`);
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return;
  for (const part of Object.values(value)) ensureWhole(part, name);
}

function hasReplacedText(value: unknown): boolean {
  if (typeof value === "string") return value.includes("\ufffd");
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return false;
  return Object.values(value).some(hasReplacedText);
}

export const messagesTarget = bytesTarget("messages", drawBody, checkBody);

function randomBootMessage(prng: Prng): BootMessage {
  const boot = (): Boot => ({ number: prng.int(1, 100), id: randomId(prng) });
  const some = <Item>(make: () => Item): Item[] => Array.from({ length: prng.int(0, 3) }, make);
  const maybe = () => (prng.chance(1, 2) ? boot() : undefined);
  const nodeId = randomId(prng) as NodeId;
  const process = { nodeId: randomId(prng) as NodeId, bootId: randomId(prng) };
  return prng.pick<BootMessage>([
    { kind: "ask-directory", boots: some(boot) },
    { kind: "ask-release", ...process },
    {
      ...{ kind: "release-answer", ...process, isReleased: prng.chance(1, 2) },
      remembered: {
        admitted: boot(),
        replicated: undefined,
        term: prng.int(0, 100),
        index: prng.int(0, 100),
      },
    },
    { kind: "directory-answer", answers: some(() => ({ boot: boot(), isHeld: prng.chance(1, 2) })) },
    { kind: "ask-member", nodeId },
    {
      ...{ kind: "member-answer", nodeId },
      remembered: {
        ...{ admitted: maybe(), replicated: maybe() },
        ...{ term: randomNumber(prng), index: randomNumber(prng) },
      },
    },
    { kind: "waiting" },
    { kind: "refused", text: "its directory went back" },
  ]);
}

function problemOf(read: () => unknown): string | undefined {
  try {
    read();
    return undefined;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return error.message;
  }
}
