/**
 * The messages that members exchange to detect a copied or rolled-back data directory. A boot is one start of a node's
 * process, and has a number and a random id. Each directory has a list of its boots.
 *
 * A member that checks a peer sends `askDirectory`, `waiting` and `refused` to a process of that peer. It sends `askMember`
 * and `askRelease` to the other members; `node id` names the peer. A message is a frame with `method.boots` and this body:
 *
 *     message       = askDirectory | directoryAnswer | askMember | memberAnswer | waiting | refused
 *                   | askRelease | releaseAnswer
 *     askDirectory     = kind u8 (1), count u8, boot*            are these boots in your list? With count 0: are you alive?
 *     directoryAnswer  = kind u8 (2), count u8, (boot, held u8)*   `held` is 1 if the boot is in my list
 *     askMember     = kind u8 (3), node id                    what do you remember of this peer?
 *     memberAnswer  = kind u8 (4), node id, remembered
 *     waiting       = kind u8 (5)                             wait: an earlier process of your node still answers
 *     refused       = kind u8 (6), text                       I do not admit you; the text is the reason
 *     askRelease    = kind u8 (7), node id, boot id           like askMember, with one more request: see below
 *     releaseAnswer = kind u8 (8), node id, boot id, released u8, remembered
 *     remembered    = admitted, replicated, term varint, index varint   see `Remembered` in boot-rules.ts
 *     boot          = number varint, boot id
 *     admitted, replicated = boot                             all zeros if unknown
 *
 * `askRelease` also asks the receiver to ignore all processes of the peer except the one with this boot id. The receiver
 * answers with `released` = 0 as long as another process of the peer may still be running. The kinds 7 and 8 need feature
 * level 4.
 *
 * Example, `askDirectory` for boot number 3: 01 01 03 0123456789ABCDEF.
 */

import { unreachable } from "../../lib/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { startOfText } from "../../lib/text.ts";
import type { NodeId } from "../../raft/types.ts";
import { type Boot, noId } from "../../rpc/hello.ts";
import { printable } from "../../rpc/printable.ts";
import { helloTextBytesMax } from "../../rpc/wire-limits.ts";
import type { Remembered } from "./boot-rules.ts";

export type BootMessage =
  | { readonly kind: "ask-directory"; readonly boots: readonly Boot[] }
  | { readonly kind: "directory-answer"; readonly answers: readonly DirectoryAnswer[] }
  | { readonly kind: "ask-member"; readonly nodeId: NodeId }
  | { readonly kind: "member-answer"; readonly nodeId: NodeId; readonly remembered: Remembered }
  | { readonly kind: "waiting" }
  | { readonly kind: "refused"; readonly text: string }
  | { readonly kind: "ask-release"; readonly nodeId: NodeId; readonly bootId: string }
  | ReleaseAnswer;

export interface ReleaseAnswer {
  readonly kind: "release-answer";
  /** `nodeId` and `bootId` are copied from the `ask-release` message that this message answers. */
  readonly nodeId: NodeId;
  readonly bootId: string;
  /**
   * True if the answering member now ignores the Raft messages of every process of the node `nodeId`, except the process
   * `bootId`.
   */
  readonly isReleased: boolean;
  readonly remembered: Remembered;
}

export interface DirectoryAnswer {
  readonly boot: Boot;
  readonly isHeld: boolean;
}

const kinds = [
  "ask-directory",
  "directory-answer",
  "ask-member",
  "member-answer",
  "waiting",
  "refused",
  "ask-release",
  "release-answer",
] as const;

export function encodeBootMessage(body: ByteWriter, message: BootMessage): void {
  body.u8(kinds.indexOf(message.kind) + 1);
  switch (message.kind) {
    case "ask-directory":
      body.u8(message.boots.length);
      for (const boot of message.boots) writeBoot(body, boot);
      return;
    case "directory-answer":
      body.u8(message.answers.length);
      for (const { boot, isHeld } of message.answers) {
        writeBoot(body, boot);
        body.u8(Number(isHeld));
      }
      return;
    case "ask-member":
      body.id(message.nodeId);
      return;
    case "member-answer":
      body.id(message.nodeId);
      writeRemembered(body, message.remembered);
      return;
    case "ask-release":
      body.id(message.nodeId);
      body.id(message.bootId);
      return;
    case "release-answer":
      body.id(message.nodeId);
      body.id(message.bootId);
      body.u8(Number(message.isReleased));
      writeRemembered(body, message.remembered);
      return;
    case "waiting":
      return;
    case "refused":
      body.text(shortened(message.text));
      return;
    default:
      unreachable(message);
  }
}

/** Decodes a message in the format described at the top of this file. Throws a DecodeError if it is malformed. */
export function decodeBootMessage(reader: ByteReader): BootMessage {
  const message = decodeBody(reader);
  reader.end();
  return message;
}

function decodeBody(reader: ByteReader): BootMessage {
  const kind = kinds[reader.u8() - 1];
  switch (kind) {
    case "ask-directory":
      return { kind, boots: readList(reader, () => readBoot(reader)) };
    case "directory-answer":
      return {
        kind,
        answers: readList(reader, () => ({ boot: readBoot(reader), isHeld: reader.u8() === 1 })),
      };
    case "ask-member":
      return { kind, nodeId: reader.id() as NodeId };
    case "member-answer":
      return { kind, nodeId: reader.id() as NodeId, remembered: readRemembered(reader) };
    case "ask-release":
      return { kind, nodeId: reader.id() as NodeId, bootId: reader.id() };
    case "release-answer": {
      const question = { nodeId: reader.id() as NodeId, bootId: reader.id() };
      return { kind, ...question, isReleased: reader.u8() === 1, remembered: readRemembered(reader) };
    }
    case "waiting":
      return { kind };
    case "refused":
      return { kind, text: printable(reader.text(helloTextBytesMax)) };
    default:
      throw new DecodeError("a peer's message about server restarts has an unknown type");
  }
}

export function writeBoot(body: ByteWriter, { number, id }: Boot): void {
  body.varint(number);
  body.id(id);
}

export function readBoot(reader: ByteReader): Boot {
  return { number: reader.varint(), id: reader.id() };
}

function writeRemembered(body: ByteWriter, { admitted, replicated, term, index }: Remembered): void {
  writeBoot(body, admitted ?? noBoot);
  writeBoot(body, replicated ?? noBoot);
  body.varint(term);
  body.varint(index);
}

function readRemembered(reader: ByteReader): Remembered {
  const [admitted, replicated] = [readBoot(reader), readBoot(reader)];
  return {
    admitted: admitted.number === 0 ? undefined : admitted,
    replicated: replicated.number === 0 ? undefined : replicated,
    term: reader.varint(),
    index: reader.varint(),
  };
}

function readList<Item>(reader: ByteReader, read: () => Item): Item[] {
  const items: Item[] = [];
  for (let count = reader.u8(); count > 0; count--) items.push(read());
  return items;
}

const noBoot: Boot = { number: 0, id: noId };

/** Cuts a long text so that it fits into `helloTextBytesMax` bytes. To be safe, the cut assumes 4 bytes per character. */
function shortened(text: string): string {
  return Buffer.byteLength(text) <= helloTextBytesMax ? text : startOfText(text, helloTextBytesMax / 4);
}
