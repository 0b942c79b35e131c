/** Ways to fill a disk, for the tests of full disks. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { until } from "../../support/wait.ts";

export const value = randomBytes(100_000);

/** Writes new keys until the cluster refuses them, and `isFull` agrees. Returns those that were acknowledged. */
export async function fill(client: KVClient, bytesMin: number, isFull = async () => true): Promise<string[]> {
  const keys: string[] = [];
  let number = 0;
  const write = async () => {
    for (;;) {
      const key = `k/${number++}`;
      const failure = await client.put(key, value).then(
        () => void keys.push(key),
        (error) => error,
      );
      // After any other failure, `until` begins again, and so bounds the attempts.
      if (failure !== undefined) return failure.code === "ErrQuota";
    }
  };
  // Garbage that is not merged yet, or the log that is kept for a slow voter, may end an attempt early.
  await until("the disks are full", async () => {
    const wereRefused = await Promise.all(Array.from({ length: 8 }, write));
    return !wereRefused.includes(false) && keys.length * value.length >= bytesMin && (await isFull());
  });
  return keys;
}

export function untilItWrites(client: KVClient, key = "again"): Promise<unknown> {
  return until("a write succeeds", () =>
    client.put(key, value).then(
      () => true,
      () => false,
    ),
  );
}

export function takeAllBlocks(disk: string): void {
  Bun.spawnSync([
    "dd",
    "if=/dev/zero",
    `of=${join(disk, "filler")}`,
    "bs=4096",
    "oflag=append",
    "conv=notrunc",
  ]);
}
