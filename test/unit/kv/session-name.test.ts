import { expect, test } from "bun:test";
import { ByteReader } from "../../../src/lib/codec.ts";
import { readSessionName } from "../../../src/wire/session-name.ts";

test("the name of a session does not depend on the names that were read before, also when it is not UTF-8", () => {
  for (let number = 0; number < 0x1_0000; number++)
    for (const rest of [[], [0xbf, 0x41]]) {
      const bytes = Uint8Array.of(2 + rest.length, number >> 8, number & 0xff, ...rest);
      const wanted = new ByteReader(bytes).text(4);
      for (const _ of ["new", "repeated"]) expect(readSessionName(new ByteReader(bytes))).toBe(wanted);
    }
});
