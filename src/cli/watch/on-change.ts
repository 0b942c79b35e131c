import type { KVRecord, ScannedRecord, WatchOptions } from "../../client/kv-client.ts";
import { type CauseOption, onCause } from "../../client/watch/delay-warning.ts";
import { keepFollowing, type RangeFollower } from "../../client/watch/keep-following.ts";
import { BunClock } from "../../env/bun-clock.ts";
import { Scope } from "../../env/tasks/scope.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Client } from "../context.ts";
import { ChangeRuns } from "./change-runs.ts";
import type { EventProgram } from "./event-program.ts";

/** Runs the program of `watch --on-change` until the signal is aborted. Returns an exit status if it cannot be started. */
export async function runOnChange(
  client: Client,
  {
    onDelay,
    [onCause]: delayed,
    types,
    ...options
  }: WatchOptions & Required<CauseOption> & { readonly signal: AbortSignal },
  program: EventProgram,
  settleMs: number,
): Promise<number> {
  const clock = new BunClock();
  const ended = Promise.withResolvers<number>();
  let revision = 0;
  /** The sum of the hashes of all records in the range. It detects that the cluster was reverted during an outage. */
  let digest = 0n;
  const runs = new ChangeRuns(clock, settleMs, async () => {
    const result = await program.runForRevision(revision);
    if (typeof result === "number") ended.resolve(result);
    return result === "succeeded";
  });
  const follower: RangeFollower = {
    // Runs the command at the start, and after the watch has missed events, because the keys may have changed then.
    async load(range) {
      const scan = client.scan(range);
      digest = await digestOf(scan);
      revision = scan.revision!;
      runs.changed();
      return revision;
    },
    has: async (records) => (await digestOf(records)) === digest,
    update(update) {
      revision = update.revision;
      for (const { key, record, previous } of update.events)
        digest += hashOf(key, record) - hashOf(key, previous);
      if (update.events.some(({ type }) => types?.includes(type) ?? true)) runs.changed();
    },
    connected: () => onDelay?.(undefined),
    cutOff: (reason) => onDelay?.(reason),
    delayed,
  };
  try {
    return await Promise.race([
      ended.promise,
      keepFollowing(client, new Scope(clock), { ...options, previous: true }, follower),
    ]);
  } finally {
    runs.stop();
  }
}

async function digestOf(records: AsyncIterable<ScannedRecord>): Promise<bigint> {
  let sum = 0n;
  for await (const record of records) sum += hashOf(record.key, record);
  return sum;
}

function hashOf(key: Bytes, record: KVRecord | undefined): bigint {
  return record === undefined
    ? 0n
    : Bun.hash.wyhash(record.value, Bun.hash.wyhash(key, BigInt(record.modified)));
}
