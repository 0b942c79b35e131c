import { expect, test } from "bun:test";
import { bytesOfArgument, escapeBytes, exactArguments } from "../../../src/cli/argument-bytes.ts";
import { Prng } from "../../../src/env/prng.ts";
import { concatBytes, fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";

// Goal: a command uses exactly the bytes that the user gave, or refuses the argument.

/** Returns a command line in the form of Linux: each argument with a zero byte after it. */
function lineOf(...args: readonly Uint8Array[]): Uint8Array {
  return concatBytes(args.flatMap((arg) => [arg, Uint8Array.of(0)]));
}

test("the bytes of every argument are restored, text does not change, and no two arguments become one", () => {
  const seed = Number(process.env["SEED"] ?? 1);
  const prng = new Prng(seed);
  const found = new Map<string, string>();
  for (let run = 0; run < 5000; run++) {
    const bytes = Uint8Array.from({ length: prng.int(0, 6) }, () =>
      prng.pick([
        0x41, 0x7f, 0x80, 0xbf, 0xc3, 0xa4, 0xe2, 0x82, 0xac, 0xed, 0xa0, 0xef, 0xbf, 0xbd, 0xf0, 0x9f, 0x98,
        0xff,
      ]),
    );
    const text = `SEED=${seed} ${toHex(bytes)}`;
    const escaped = escapeBytes(bytes);
    expect(toHex(bytesOfArgument(escaped)!), text).toBe(toHex(bytes));
    expect(escaped.isWellFormed(), text).toBe(escaped === fromUtf8(bytes));
    expect(found.get(escaped) ?? toHex(bytes), text).toBe(toHex(bytes));
    found.set(escaped, toHex(bytes));
  }
});

test("the bytes of the command line replace arguments that were decoded with U+FFFD", () => {
  const bytes = [
    Uint8Array.of(0x6b, 0xff),
    new Uint8Array(0),
    toUtf8("\ufffd"),
    toUtf8("ä\n"),
    Uint8Array.of(0xf0, 0x9f),
  ];
  const args = bytes.map((each) => fromUtf8(each));
  for (const before of [[toUtf8("kvraft")], [toUtf8("bun"), toUtf8("--flag"), toUtf8("main.ts")]]) {
    const exact = exactArguments(args, lineOf(...before, ...bytes));
    expect(exact.map((each) => toHex(bytesOfArgument(each)!))).toEqual(bytes.map((each) => toHex(each)));
  }
});

test("the bytes of an argument are unknown when the system does not show the command line, or shows another one", () => {
  const args = ["a\ufffd", "b"];
  for (const line of [undefined, lineOf(toUtf8("b")), lineOf(toUtf8("kvraft"), toUtf8("x"), toUtf8("b"))]) {
    const exact = exactArguments(args, line);
    expect(bytesOfArgument(exact[0]!)).toBeUndefined();
    expect(exact[1]).toBe("b");
  }
});

test("bytes are escaped exactly where they are not UTF-8, and come back the same", () => {
  const edges = [
    0x00, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xdf, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xf5,
  ];
  const wrong: string[] = [];
  for (let number = 0; number < edges.length ** 4; number++) {
    const four = Buffer.from(
      [0, 1, 2, 3].map((at) => edges[Math.floor(number / edges.length ** at) % edges.length]!),
    );
    const bytes = Buffer.concat([Buffer.of(0xff), four]);
    const text = escapeBytes(bytes);
    const isRight = text.slice(1).replaceAll(/\p{Cs}/gu, "") === four.toString().replaceAll("\ufffd", "");
    if (!isRight || !bytes.equals(bytesOfArgument(text)!)) wrong.push(bytes.toHex());
  }
  expect(wrong).toEqual([]);
});
