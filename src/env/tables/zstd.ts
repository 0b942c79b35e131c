/** Wraps the runtime's built-in zstd compression. It is deterministic, so the simulator can use it too. */
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { messageOf } from "../../lib/error.ts";
import { nodeZlib } from "../node-modules.ts";

/** Returns one zstd frame. `level` goes from 1 (fastest) to 22 (smallest). */
export function compress(bytes: Bytes, level: number): Bytes {
  return Bun.zstdCompressSync(bytes, { level });
}

/** Returns the content of a zstd frame. Throws DecodeError if the frame is corrupt. */
export function decompress(frame: Bytes): Bytes {
  try {
    return Bun.zstdDecompressSync(frame);
  } catch (error) {
    throw unreadable(error);
  }
}

/** Like `decompress`, for a frame from outside. It also throws if the content has more than `bytesMax` bytes. */
export function decompressWithin(frame: Bytes, bytesMax: number): Bytes {
  try {
    return nodeZlib().zstdDecompressSync(frame, { maxOutputLength: bytesMax });
  } catch (error) {
    throw unreadable(error);
  }
}

function unreadable(cause: unknown): DecodeError {
  return new DecodeError(`compressed bytes cannot be read: ${messageOf(cause)}`, { cause });
}
