/**
 * One synchronous client runs against three secure members. A change of a cache must not depend on the cache's size.
 *
 * @benchmark the Python client's caches, scans and elections, with 100 to 100,000 keys (needs Python)
 */
import { binary } from "../support/processes/binary.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { startSecureKvraft } from "./support/secure-stores.ts";

await runBenchmark(async () => {
  const python = ["env", "PYTHONPATH=python/src", "node_modules/.python/bin/python"];
  await Bun.$`${python} python/tests/bench_calls.py ${startSecureKvraft(binary).url}`;
});
