/** Goal: buffers that grow do not copy a large value again and again. */
import { expect, test } from "bun:test";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { beginFrame, endFrame, FrameParser, frameKind } from "../../../src/rpc/frame.ts";

const value = crypto.getRandomValues(new Uint8Array(1_400_000));

test("the few bytes after a large value do not move it", () => {
  const writer = new ByteWriter();
  writer.bytes(value);
  const { capacity } = writer;
  writer.skip(100);
  expect(writer.capacity).toBe(capacity);
});

test.each([1460, 65_536, 340_000])(
  "in chunks of %d bytes, at most a third of a frame is copied again",
  (bytes) => {
    const writer = new ByteWriter();
    const start = beginFrame(writer, frameKind.reply, 1, 1);
    writer.raw(value);
    endFrame(writer, start);
    const parser = new FrameParser(value.length);
    const outgrown = new Set<number>();
    let body: Uint8Array | undefined;
    for (let at = 0; at < writer.length; at += bytes) {
      parser.feed(writer.view().subarray(at, at + bytes));
      body = parser.next()?.body();
      expect(parser.heldBytes).toBeLessThanOrEqual(4 * (at + bytes));
      if (parser.heldBytes < writer.length) outgrown.add(parser.heldBytes);
    }
    expect(Buffer.compare(body!, value)).toBe(0);
    expect([...outgrown].reduce((sum, size) => sum + size)).toBeLessThan(writer.length / 3);
  },
);
