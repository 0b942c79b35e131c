/**
 * `history --prefix` and `undo` on a long history, as whole commands.
 *
 * @benchmark history --prefix and undo on a long history: REVISIONS=1000000
 */

import { Cluster } from "../support/processes/cluster.ts";
import { putMany } from "../support/put-many.ts";
import { numberOption } from "./support/options.ts";

const revisions = numberOption("REVISIONS", 1_000_000);
await using cluster = await Cluster.start({ nodes: 1, history: { revisions: 2 * revisions } });
const client = cluster.client({ timeoutMs: 60_000 });
const first = await client.put("rare/key", "1");
await putMany([client], { count: revisions, keys: 100_000, valueBytes: 20, name: "services/frontend" });

async function measure(line) {
  const beganMs = performance.now();
  const { stdout, code } = await cluster.cli(line.split(" "));
  console.log(
    `${line}: ${Math.round(performance.now() - beganMs)} ms, ${stdout.split("\n").length - 1} lines, status ${code}`,
  );
}

for (const state of ["while it runs", "after a restart"]) {
  console.log(`${revisions} revisions, ${state}`);
  await measure("history --prefix rare/ --long --limit 100");
  await measure("history --prefix services/ --long --limit 100");
  await measure(`undo ${first} --dry-run`);
  await cluster.stop(0);
  cluster.restart(0);
  await client.get("rare/key");
}
