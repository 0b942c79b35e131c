import type { Bytes } from "../lib/bytes.ts";
import { nodeBuffer } from "./node-modules.ts";

/** Checks natively whether bytes are UTF-8 text. */
export function isUtf8(bytes: Bytes): boolean {
  return nodeBuffer().isUtf8(bytes);
}
