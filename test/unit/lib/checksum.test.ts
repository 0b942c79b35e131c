import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { crc32, portableCrc32 } from "../../../src/lib/checksum.ts";
import { eachSeed } from "../../support/seed.ts";

test("the checksum in JavaScript equals the native one", () => {
  expect(crc32(toUtf8("123456789"))).toBe(0xcbf43926);
  expect(crc32(toUtf8(""), 7)).toBe(7);
  eachSeed(100, (prng) => {
    const bytes = Uint8Array.from({ length: prng.int(0, 300) }, () => prng.int(0, 255));
    const seed = prng.u32();
    expect(portableCrc32(bytes, seed)).toBe(crc32(bytes, seed));
  });
});
