// Runs the official suite of abstract-level on the cluster at the given URL. Each database has a prefix of its own.
import { makeKVClient } from "kvraft";
import { KvraftClusterLevel } from "kvraft/cluster-level";
import { runOfficialSuite } from "../../../unit/leveldb/embedded/official-suite.ts";

const client = makeKVClient(process.argv[2]!, { timeoutMs: 60_000 });
const all: KvraftClusterLevel[] = [];
const result = await runOfficialSuite((options) => {
  all.push(new KvraftClusterLevel(client, { ...options, prefix: `suite/${process.pid}/${all.length}/` }));
  return all.at(-1);
});
// Some tests have replaced the methods of their database by ones that fail.
await Promise.allSettled(all.map((db) => db.close()));
await client.close();
console.log(JSON.stringify({ ...result, supports: all[0]!.supports }));
