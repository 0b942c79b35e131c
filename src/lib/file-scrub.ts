import type { ColdRead } from "./cold-read.ts";

/** The check of one file that a running node may delete at any time. */
export interface FileScrub {
  readonly bytes: number;
  /** Whether the node still needs the file. Ask before each step. */
  isLive(): boolean;
  /** Each step checks about `scrubStepBytes` and yields their number, or yields a read to wait for. Throws a KvraftError. */
  readonly steps: Generator<number | ColdRead, void>;
}

export const scrubStepBytes = 128 * 1024;
