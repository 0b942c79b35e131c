import { expect, test } from "bun:test";
import { fromHex } from "../../../src/lib/bytes.ts";
import { ByteWriter, DecodeError } from "../../../src/lib/codec.ts";
import type { NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { checkEntries } from "../../../src/replica/entry-check.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { supportedLevel, testLevel } from "../../../src/wire/feature-level.ts";

/** Returns a message with one entry, which holds the command `test`. */
function messageWith(change: (command: Uint8Array) => void = () => {}): RaftMessage {
  const writer = new ByteWriter();
  encodeCommand(writer, { type: "test", timeMs: 0, session: undefined, ...nobody });
  const data = writer.take();
  change(data);
  return {
    ...{ kind: "append-entries", from: "1".repeat(16) as NodeId, to: "2".repeat(16) as NodeId, term: 1 },
    ...{ prev: { index: 6, term: 1 }, commit: 6, entries: [{ kind: "command", index: 7, term: 1, data }] },
  } as RaftMessage;
}

test("a command of a higher level than the server supports does not enter the log, known or unknown", () => {
  const tooOld = (level: number) =>
    `entry 7 has a command of a higher level than ${level}; upgrade this server`;
  expect(() => checkEntries(messageWith(), supportedLevel)).toThrow(tooOld(supportedLevel));
  expect(() => checkEntries(messageWith(), testLevel)).not.toThrow();
  const unknown = messageWith((command) => command.fill(200, 1, 2));
  expect(() => checkEntries(unknown, testLevel)).toThrow(tooOld(testLevel));
});

test("a `boots` command enters the log only if its list of boots can be decoded", () => {
  const check = (listHex) => () => {
    const message = messageWith((command) => command.fill(4, 1, 2));
    const [[entry], list] = [message.entries, fromHex(listHex)];
    entry.data = Uint8Array.of(...entry.data, list.length, ...list);
    checkEntries(message, supportedLevel);
  };
  const boot = "1122334455667788020123456789abcdef";
  expect(check(`01${boot}`)).not.toThrow();
  for (const list of ["", `00${boot}`, `02${boot}`]) expect(check(list)).toThrow(DecodeError);
});
