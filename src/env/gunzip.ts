import type { Bytes } from "../lib/bytes.ts";
import { nodeZlib } from "./node-modules.ts";

/** Returns undefined if the result would have more than `bytesMax` bytes. Throws an Error for malformed input. */
export function gunzip(bytes: Bytes, bytesMax: number): Bytes | undefined {
  try {
    return nodeZlib().gunzipSync(bytes, { maxOutputLength: bytesMax });
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
