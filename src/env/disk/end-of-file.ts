import { fstatSync, readSync } from "node:fs";

/** Returns the text of the last `bytesMax` bytes of an open file. Its first line may be incomplete. */
export function endOfFile(descriptor: number, bytesMax: number): string {
  const { size } = fstatSync(descriptor);
  const bytes = Buffer.alloc(Math.min(size, bytesMax));
  return bytes.toString("utf8", 0, readSync(descriptor, bytes, 0, bytes.length, size - bytes.length));
}
