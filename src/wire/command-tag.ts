/**
 * A tag lets the member that has sent a command without a session, its origin, recognize the command in the log. It follows
 * the head of a command whose version is `taggedVersion` (command-head.ts):
 *
 *     tag := origin 8 bytes, attempt u53, term u53
 *
 * `origin` is the boot id of the origin, and `attempt` is new for each attempt. Only the leader of `term` may append the
 * command. The state machine skips the tag.
 */
import type { Bytes } from "../lib/bytes.ts";
import { ByteWriter, readU53 } from "../lib/codec.ts";
import { headBytes, tagBytes, taggedVersion, writeNumber } from "./command-head.ts";

const attemptOffset = headBytes + 8;
const termOffset = headBytes + 16;

export function isTagged(command: Bytes): boolean {
  return command[0] === taggedVersion;
}

export function originOfBoot(bootId: string): Bytes {
  const writer = new ByteWriter();
  writer.id(bootId);
  return writer.copy();
}

/** Returns a copy of an encoded command, with a tag. */
export function withTag(command: Bytes, origin: Bytes, attempt: number, term: number): Bytes {
  const tagged = new Uint8Array(command.length + tagBytes);
  tagged.set(command, tagBytes);
  tagged.copyWithin(0, tagBytes, tagBytes + headBytes);
  tagged[0] = taggedVersion;
  tagged.set(origin, headBytes);
  writeNumber(tagged, attemptOffset, 8, attempt);
  writeNumber(tagged, termOffset, 8, term);
  return tagged;
}

/** Requires a valid command with a tag. */
export function termOfTag(command: Bytes): number {
  return readU53(command, termOffset);
}

/** Returns the attempt that the tag of a valid command names, or undefined unless the command has a tag of `origin`. */
export function attemptOfTag(command: Bytes, origin: Bytes): number | undefined {
  if (!isTagged(command)) return undefined;
  for (let at = 0; at < origin.length; at++) if (command[headBytes + at] !== origin[at]) return undefined;
  return readU53(command, attemptOffset);
}
