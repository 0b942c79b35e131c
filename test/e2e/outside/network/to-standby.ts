/** One fault between a member of a standby and its primary. The result lists the invariants that did not hold. */
import { begin, makeLan, type Row } from "./faults.ts";
import { every, startCluster, within } from "./members.ts";

export async function tryToStandby(row: Row): Promise<string[]> {
  const [source, ...machines] = await makeLan(4);
  await using primary = await startCluster("kvraft", [source]);
  const settings = { standby: { of: `kvraft://${source.address}:5001` } };
  await using standby = await startCluster("kvraft", machines, () => ({ settings }));
  const [[writer], { members }] = [primary.members, standby];
  const isHealthy = async () => (await members[0].command(["health"])).status === 0;
  const broken = [];
  const expect = (invariant: string, holds: boolean) => holds || broken.push(invariant);
  const has = async (member, key) => (await member.keys(key, true))?.length === 1;
  expect("the standby is complete", await within(60_000, isHealthy));

  const target = members[row.at === "leader" ? 0 : 1];
  const heal = await begin(row, target.machine, [source]);
  expect("the primary takes writes", await writer.put("large", "v".repeat(100_000), 10));
  expect("the primary takes writes", await writer.put("during", "v", 10));
  const hasCopy = () => every(members, (member) => has(member, "during"));
  // The lag becomes an error after 10 s.
  const isTold = await within(30_000, async () => (await hasCopy()) || !(await isHealthy()));
  expect("the standby follows, or reports that it does not", isTold);
  // An ordinary read asks the primary, so it fails or is fresh.
  for (const member of members) expect("no read is stale", (await member.keys("during"))?.length !== 0);
  if (row.at === "follower")
    expect("a fault at a follower stops no replication", await within(15_000, hasCopy));

  await heal();
  expect("the primary takes writes", await writer.put("after", "v", 10));
  const hasRecovered = async () => (await every(members, (member) => has(member, "after"))) && isHealthy();
  expect("the standby catches up", await within(60_000, hasRecovered));
  if (broken.length > 0) console.log(members.map(({ log }) => log.slice(-2500)).join("\n"));
  return broken;
}
