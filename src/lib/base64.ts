import type { Bytes } from "./bytes.ts";

/** Decodes base64, or returns undefined when it is invalid. White space is refused, so that a key has only one spelling. */
export function fromBase64(text: string): Bytes | undefined {
  if (/\s/.test(text)) return undefined;
  try {
    return Uint8Array.fromBase64(text, { lastChunkHandling: "strict" });
  } catch {
    return undefined;
  }
}
