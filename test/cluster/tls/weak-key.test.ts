import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { weaknessOfKey } from "../../../src/server/security/weak-key.ts";

const digestOf = (seed) => createHash("sha256").update(`${seed}`).digest();
const pem = (kind) => `-----BEGIN ${kind}-----\n${digestOf(kind).toBase64()}\n-----END ${kind}-----\n`;

test.each([
  ["\0".repeat(32), "repeats"],
  ["0".repeat(64), "repeats"],
  ["\n".repeat(32), "repeats"],
  ["secret".repeat(9), "repeats"],
  ["0123456789abcdef".repeat(4), "repeats"],
  ["changeme".repeat(4), "placeholder"],
  ["CHANGE_ME-before-you-go-to-production", "placeholder"],
  [pem("CERTIFICATE"), "certificate"],
  [`subject=CN = db1\n${pem("PUBLIC KEY")}`, "public key"],
  [`ssh-ed25519 ${digestOf(1).toBase64()} ada@db1`, "public key"],
])("%j is no secret", (text, why) => expect(weaknessOfKey(toUtf8(text))).toContain(why));

test("a random key passes in each encoding, also at the least length", () => {
  const keys = Array.from({ length: 5000 }, (_, seed) => digestOf(seed)).flatMap((bytes) => [
    bytes,
    ...[bytes.toHex(), bytes.toBase64(), `${BigInt(`0x${bytes.toHex()}`)}`].map((text) =>
      toUtf8(text.slice(0, 32)),
    ),
  ]);
  keys.push(toUtf8(pem("CERTIFICATE") + pem("PRIVATE KEY")));
  expect(keys.filter(weaknessOfKey)).toEqual([]);
});
