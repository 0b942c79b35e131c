import { expect, test } from "bun:test";
import { type Bytes, emptyBytes, equalBytes, fromHex, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter, DecodeError } from "../../../src/lib/codec.ts";
import { checkCommand, decodeCommand, encodeCommand, levelOfType } from "../../../src/wire/command.ts";
import { nobody, writeHead } from "../../../src/wire/command-head.ts";
import { attemptOfTag, termOfTag, withTag } from "../../../src/wire/command-tag.ts";
import type { DeleteCommand } from "../../../src/wire/commands/delete.ts";
import type { PutCommand } from "../../../src/wire/commands/put.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { commandTimeMsMax } from "../../../src/wire/state-limits.ts";
import { eachSeed } from "../../support/seed.ts";

const put: PutCommand = {
  type: "put",
  timeMs: 0,
  session: undefined,
  ...nobody,
  key: toUtf8("a"),
  value: toUtf8("bc"),
};
const inSession: DeleteCommand = {
  type: "delete",
  ...nobody,
  key: toUtf8("a"),
  timeMs: 0x12_3456_789a,
  session: { name: "s", sequence: 300, acknowledged: 299, bornMs: 5 },
};

function encode(command: LogCommand): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, command);
  return writer.take();
}

/**
 * Bytes that are not exactly one command throw a DecodeError. A command gives the same bytes again when it is encoded.
 * The check of a follower refuses the same bytes as decoding does.
 */
function checkDecodes(bytes: Bytes): boolean {
  const isWhole = decodes(bytes);
  if (isWhole) checkCommand(bytes);
  else expect(() => checkCommand(bytes)).toThrow(DecodeError);
  return isWhole;
}

function decodes(bytes: Bytes): boolean {
  try {
    const command = decodeCommand(bytes);
    const again = decodeCommand(encode(command));
    expect(again).toEqual(command);
    return true;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return false;
  }
}

test("the bytes of a command are as its grammar says", () => {
  const head = { timeMs: 1, session: undefined, ...nobody };
  const clock: LogCommand = { type: "clock", ...head, wallMs: 300 };
  expect(toHex(encode(clock))).toBe(`0303${"0100000000000000"}${"00".repeat(16)}00ac02`);
  expect(decodeCommand(encode(clock))).toEqual(clock);
  expect(toHex(encode(put))).toBe(`0301${"00".repeat(24)}000161026263`);
  // version, type, time, author, session name, sequence, acknowledged, born, key
  expect(toHex(encode(inSession))).toBe(
    `${"0302"}${"9a78563412000000"}${"00".repeat(16)}${"0173"}${"ac02"}${"ab02"}${"05"}${"0161"}`,
  );
});

test("an encoded command is decoded again, also with the largest numbers and an empty key", () => {
  const most = Number.MAX_SAFE_INTEGER;
  const large: LogCommand = {
    ...put,
    timeMs: commandTimeMsMax,
    session: { name: "x".repeat(64), sequence: most, acknowledged: most - 1, bornMs: most },
    principal: 2 ** 32 - 1,
    userGeneration: 2 ** 32 - 1,
    permissionRevision: most,
    key: emptyBytes,
    value: new Uint8Array(100_000),
  };
  for (const command of [put, inSession, large]) expect(decodeCommand(encode(command))).toEqual(command);
});

test("the leader writes its time and the author into the head, and nothing else", () => {
  const source = new Uint8Array([9, ...encode(inSession), 9]);
  const bytes = source.subarray(1, source.length - 1);
  const author = { principal: 0xfedc_ba98, userGeneration: 3, permissionRevision: 2 ** 53 - 1 };
  writeHead(bytes, commandTimeMsMax, author);
  expect(decodeCommand(bytes)).toEqual({ ...inSession, ...author, timeMs: commandTimeMsMax });
  expect([source[0], source.at(-1)]).toEqual([9, 9]);
});

test("an impossible time is refused, because the time of the log could never go back from it", () => {
  expect(() => decodeCommand(encode({ ...put, timeMs: commandTimeMsMax + 1 }))).toThrow("invalid timestamp");
});

test("a command that is cut off anywhere is refused, and so are bytes after a command", () => {
  for (const command of [put, inSession]) {
    const bytes = encode(command);
    for (let length = 0; length < bytes.length; length++)
      expect(() => decodeCommand(bytes.subarray(0, length))).toThrow(DecodeError);
    expect(() => decodeCommand(new Uint8Array([...bytes, 0]))).toThrow(DecodeError);
  }
});

test("a command with a flipped bit is refused, or is another complete command", () => {
  for (const command of [put, inSession]) {
    const bytes = encode(command);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const flipped = bytes.slice();
      flipped[bit >> 3]! ^= 1 << (bit & 7);
      const isWhole = checkDecodes(flipped);
      if (isWhole) expect(decodeCommand(flipped)).not.toEqual(command);
    }
  }
});

test("random bytes throw nothing but a DecodeError", () => {
  eachSeed(3, (prng) => {
    for (let run = 0; run < 3000; run++) {
      const bytes = new Uint8Array(prng.int(0, 40));
      for (let at = 0; at < bytes.length; at++) bytes[at] = prng.int(0, 255);
      // Half of them have valid first fields.
      if (prng.chance(1, 2)) bytes.set([3, prng.int(1, 5), 0, 0, 0, 0, 0, 0, 0, 0].slice(0, bytes.length));
      checkDecodes(bytes);
    }
  });
});

test("impossible numbers of a session are refused", () => {
  const stamp = inSession.session!;
  for (const [session, why] of [
    [{ ...stamp, sequence: 0, acknowledged: 0 }, "sequence number 1"],
    [{ ...stamp, sequence: 3, acknowledged: 3 }, "before its command was sent"],
    [{ ...stamp, name: "n".repeat(65) }, "at most 64"],
  ] as const)
    expect(() => decodeCommand(encode({ ...put, session }))).toThrow(why);
});

test("a newer version or type is refused, and the message names its number", () => {
  const bytes = encode(put);
  bytes[0] = 5;
  expect(() => decodeCommand(bytes)).toThrow("version 5, but this kvraft reads 3 and 4");
  bytes.set([3, 77]);
  expect(() => decodeCommand(bytes)).toThrow("unknown type 77");
});

test("a tag follows the head, needs level 9, and changes nothing in the decoded command", () => {
  const [bytes, origin] = [encode(put), fromHex("0102030405060708")!];
  const tagged = withTag(bytes, origin, 300, 7);
  expect([tagged[0], tagged.slice(26, 50)]).toEqual([
    4,
    fromHex("01020304050607082c010000000000000700000000000000"),
  ]);
  checkCommand(tagged);
  expect(decodeCommand(tagged)).toEqual(decodeCommand(bytes));
  expect([levelOfType(tagged), termOfTag(tagged), attemptOfTag(tagged, origin)]).toEqual([9, 7, 300]);
  expect(attemptOfTag(tagged, fromHex("0102030405060709")!)).toBeUndefined();
  expect(attemptOfTag(bytes, origin)).toBeUndefined();
  expect(() => checkCommand(tagged.subarray(0, 40))).toThrow(DecodeError);
});

test("a decoded put has a view of the value, and no copy", () => {
  const bytes = encode(put);
  const { value } = decodeCommand(bytes) as PutCommand;
  expect(value.buffer).toBe(bytes.buffer);
  expect(equalBytes(value, fromHex("6263")!)).toBe(true);
});
