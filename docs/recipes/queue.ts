// A worker claims a job by writing a *claim*, which is a key with a TTL. All workers skip the job while its claim
// exists. Each worker picks one of the 20 oldest unclaimed jobs at random, so jobs start only roughly in order. An idle
// worker waits on a watch, and does not poll. A job's key is an array that begins with its time, and a counter limits
// each address to five mails an hour.
//
// A failed job is retried with exponential backoff. The worker sets the claim's TTL to a delay that doubles with each
// attempt, so no worker retries the job until the claim expires. Other jobs run in the meantime. After three failed
// attempts, the job moves to `mail/failed/`. An attempt that crashes the worker counts as a failed attempt too.
//
// A job's writes to kvraft are applied exactly once, because one transaction makes those writes and deletes the job.
// The function `handle`, which does the job's work, may run more than once, for example when a worker crashes before
// that transaction. So any effects outside kvraft must be idempotent.
//
//   bun queue.ts nobody ada@example.org
//   bun queue.ts
import { randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { type ActiveTransaction, KVError, makeKVClientFromEnv } from "kvraft-client";
import { z } from "zod";

const Job = z.looseObject({ to: z.string(), attempts: z.number().default(0) });
type Job = z.output<typeof Job>;
const maxAttempts = 3;
const jobTimeoutMs = 20_000;

await using client = makeKVClientFromEnv();
const queue = client.namespace("mail/");
const jobs = queue.collection("jobs/", Job);
const sent = client.collection("sent/", z.number());
const quota = client.collection("quota/", z.number());

// The function reads nothing, so callers never conflict. Beyond the quota, it rejects with ErrOutOfBounds, and adds no job.
async function submit(to: string): Promise<void> {
  const key = [new Date(), randomUUID()];
  await client.transact((tx) => {
    tx.collection(quota).increment([to], 1, { max: 5, ttlMs: 3_600_000 });
    tx.collection(jobs).put(key, { to });
  });
}

// Your work goes here. It should stop when the signal is aborted.
async function handle({ to }: Job, signal: AbortSignal): Promise<void> {
  if (!to.includes("@")) throw new Error(`${to} is no address`);
  await sleep(10, undefined, { signal });
  console.log(`Sent to ${to}`);
}

// The job's effects in the store go here.
function record(tx: ActiveTransaction, { to }: Job): void {
  tx.collection(sent).increment([to]);
}

// Returns the job if this worker may run it. Workers conflict only if they claim the same job at once.
async function claim(tx: ActiveTransaction, id: string): Promise<Job | undefined> {
  const [taken, job] = await Promise.all([
    tx.get(`claims/${id}`),
    tx.collection(jobs).get(id).catch((error: unknown) => {
      if (!(error instanceof KVError && ["NotValid", "NotJson"].includes(error.code))) throw error;
    }),
  ]);
  if (taken !== undefined) return;
  if (!job || job.attempts >= maxAttempts) {
    // If another worker has finished the job, this moves nothing.
    await tx.rename(`jobs/${id}`, `failed/${id}`, { overwrite: true });
    return;
  }
  // Count the attempt first, because the job may crash this process.
  const claimed = await tx.collection(jobs).modify(id, (old) => old && { ...old, attempts: job.attempts + 1 });
  tx.put(`claims/${id}`, "", { ttlMs: jobTimeoutMs + 10_000 });
  return claimed?.value;
}

async function attempt(id: string): Promise<void> {
  const job = await queue.transact((tx) => claim(tx, id));
  if (!job) return;
  try {
    const signal = AbortSignal.timeout(jobTimeoutMs);
    await Promise.race([handle(job, signal), once(signal, "abort").then(() => signal.throwIfAborted())]);
  } catch (error) {
    console.log(`Attempt ${job.attempts} of ${id} has failed: ${error}`);
    await queue.expire(`claims/${id}`, 250 * 2 ** job.attempts);
    return;
  }
  await queue.transact(async (tx) => {
    // If the claim has expired, another worker may have finished the job.
    if ((await tx.get(`jobs/${id}`)) === undefined) return;
    record(tx, job);
    tx.delete(`jobs/${id}`);
    tx.delete(`claims/${id}`);
  });
}

async function work(): Promise<void> {
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => stop.abort());
  const { signal } = stop;
  while (!signal.aborted) {
    try {
      const claims = queue.namespace("claims/").scan({ keysOnly: true, signal });
      const claimed = new Set((await claims.toArray()).map(({ keyText }) => keyText));
      const oldest = queue.namespace("jobs/").scan({ keysOnly: true, limit: claimed.size + 20, signal });
      const free = (await oldest.toArray()).filter(({ keyText }) => !claimed.has(keyText));
      // If all workers chose the first job, all but one would lose a conflict each time.
      if (free.length > 0) await attempt(free[randomInt(free.length)]!.keyText);
      // Wait until the queue has changed since the first scan, as by a new job or an expired claim.
      else for await (const _ of queue.watch({ from: claims.revision! + 1, signal })) break;
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      if (signal.aborted) break;
      console.log(error.message);
      await sleep(1000);
    }
  }
}

// With arguments, the program adds jobs. Without, it is a worker.
const addresses = process.argv.slice(2);
for (const to of addresses) await submit(to);
if (addresses.length === 0) await work();
