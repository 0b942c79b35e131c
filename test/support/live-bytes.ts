import { heapStats } from "bun:jsc";

/** The bytes that this thread can still reach, buffers included. Unlike the size of the process, it has no garbage. */
export function liveBytes(): number {
  Bun.gc(true);
  return heapStats().heapSize;
}
