import { Prng } from "../../../../src/env/prng.ts";
import { SimCluster } from "./cluster.ts";

export interface HotKeys {
  readonly clients: number;
  readonly callers: number;
  readonly latencyMs: number;
  readonly diskMs: number;
  readonly runMs: number;
}

/** Callers move money between two accounts without a pause, with the default time limit. */
export function transferOnHotKeys(seed: number, { clients, callers, latencyMs, diskMs, runMs }: HotKeys) {
  const weather = { latencyMsMin: 0.8 * latencyMs, latencyMsMax: 1.2 * latencyMs };
  const cluster = new SimCluster(new Prng(seed), { weather, diskMs: [0.8 * diskMs, 1.2 * diskMs] });
  const { timeline } = cluster;
  const seen = { commits: 0, attempts: 0, slowestMs: 0, errors: [], balances: [] };
  cluster.run(async () => {
    const programs = Array.from({ length: clients }, (_, at) => cluster.program(`c${at}`));
    for (const { client } of programs) await client.get("formed");
    const endMs = timeline.nowMs + runMs;
    const transfer = async (tx) => {
      seen.attempts++;
      const [from, to] = await Promise.all([tx.getJson("from"), tx.getJson("to")]);
      tx.putJson("from", (from ?? 0) - 1);
      tx.putJson("to", (to ?? 0) + 1);
    };
    const caller = async ({ client }) => {
      for (let startMs = timeline.nowMs; startMs < endMs; startMs = timeline.nowMs) {
        await client.transact(transfer).then(
          () => seen.commits++,
          (error) => seen.errors.push(error.message),
        );
        seen.slowestMs = Math.max(seen.slowestMs, timeline.nowMs - startMs);
      }
    };
    await Promise.all(Array.from({ length: callers }, (_, at) => caller(programs[at % clients])));
    seen.balances = await Promise.all(["from", "to"].map((key) => programs[0].client.getJson(key)));
  });
  return seen;
}
