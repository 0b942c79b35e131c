import { type Bytes, concatBytes } from "../../lib/bytes.ts";
import { beginsWithRecord } from "./entries.ts";

/** An input up to this size is checked whole before a key is stored. */
const checkedBytesMax = 16 * 1024 * 1024;

/**
 * Passes the chunks on, but first gives an input of ordinary size to `check`. A pipe with a record on each line is not held
 * back, because it may never end.
 */
export async function* checkedFirst(
  chunks: AsyncIterable<Bytes>,
  isPipe: boolean,
  check: (whole: readonly Bytes[]) => Promise<unknown>,
): AsyncGenerator<Bytes> {
  const held: Bytes[] = [];
  let [bytes, isStreaming, awaitsFirstLine] = [0, false, isPipe];
  for await (const chunk of chunks) {
    held.push(chunk);
    bytes += chunk.length;
    isStreaming ||= bytes > checkedBytesMax;
    if (!isStreaming && awaitsFirstLine && chunk.includes(0x0a)) {
      awaitsFirstLine = false;
      isStreaming = beginsWithRecord(concatBytes(held));
    }
    if (isStreaming) yield* held.splice(0);
  }
  if (!isStreaming) await check(held);
  yield* held;
}
