import { expect, test } from "bun:test";
import { printableKey } from "../../../src/leveldb/printable-key.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { decodeRefusal, encodeRefusal } from "../../../src/rpc/reply.ts";
import { describeKeys } from "../../../src/service/access/missing-right.ts";

test.each(["", "a", "ab", "abc"])("a long key after %p stays text in a message", (start) => {
  const key = toUtf8(start + "😀".repeat(500));
  for (const message of [describeKeys(key), printableKey(key)]) expect(message).toEndWith('😀"...');
});

test("a refusal with a long text is cut between characters, so that the client can read it", () => {
  const body = new ByteWriter();
  encodeRefusal(body, 1, { retryable: false, wasProposed: false, leader: "", text: `a${"😀".repeat(2000)}` });
  expect(decodeRefusal(new ByteReader(body.view().subarray(1))).text).toEndWith("😀");
});
