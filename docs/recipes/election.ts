// Several instances of this application can run at once. They elect a leader, and only the leader does the work. A
// leader that loses its connection to the cluster stops working, and campaigns again. Because each write has the option
// `whileHeld`, the cluster refuses the writes of a former leader, even if that leader's process was paused and has not
// noticed the change.
//
// When the leader writes to another system, send the fencing token with each write.
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { type Leadership, makeKVClientFromEnv } from "kvraft-client";

const stop = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => stop.abort());

await using client = makeKVClientFromEnv();

async function lead(leadership: Leadership): Promise<void> {
  const signal = AbortSignal.any([leadership.signal, stop.signal]);
  for (;;) {
    await client.increment("ticks", 1, { whileHeld: leadership, signal });
    await sleep(1000, undefined, { signal });
  }
}

while (!stop.signal.aborted) {
  try {
    await using leadership = await client.elect("locks/scheduler", hostname(), { signal: stop.signal });
    console.log(`Leading with the fencing token ${leadership.fence}`);
    await lead(leadership);
  } catch (error) {
    if (stop.signal.aborted) break;
    console.log(`Not leading: ${error}`);
    await sleep(1000);
  }
}
