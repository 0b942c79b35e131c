import { expect } from "bun:test";
import { join } from "node:path";
import { type Bytes, fromUtf8, toHex } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { decodeAnswerHead, decodeRefusal } from "../../../src/rpc/reply.ts";
import { isDecided, statusOf } from "../../../src/wire/result-status.ts";

/** Compares `lines` with a file of this directory. `UPDATE=1` rewrites the file. */
export async function expectRecorded(name: string, lines: readonly string[]): Promise<void> {
  const path = join(import.meta.dir, name);
  const text = `${lines.map((line) => line.trimEnd()).join("\n")}\n`;
  if (process.env["UPDATE"] === "1") await Bun.write(path, text);
  expect(text).toBe(await Bun.file(path).text());
}

/** Splits a reply into its status, and the payload of an answer or the fields of a refusal. */
export function partsOf(body: Bytes) {
  const reader = new ByteReader(body);
  const status = statusOf(reader.u8())!;
  if (!isDecided(status)) return { status, refusal: decodeRefusal(reader) };
  decodeAnswerHead(reader);
  return { status, payload: reader.rest() };
}

/** Returns the value of a payload that is one JSON text, and otherwise undefined. */
export function jsonIn(payload: Bytes) {
  try {
    const reader = new ByteReader(payload);
    const value = JSON.parse(fromUtf8(reader.bytes()));
    reader.end();
    return value;
  } catch {
    return undefined;
  }
}

export function hexOfText(text: string): string {
  return toHex(new TextEncoder().encode(text));
}
