/** One fault between a member and the others. The result lists the invariants that did not hold. */
import { background } from "../programs.ts";
import { begin, makeLan, type Row } from "./faults.ts";
import { every, givesWay, type System, startCluster, within } from "./members.ts";

/** The size of the one put that meets the fault. */
const largeBytes = { hole: 2000, throttle: 100_000 };
/** For how long the fault lasts at least, so that each timer of five seconds runs out. */
const faultMsMin = 12_000;

/** Whether the leader's entries cannot reach the one follower that runs. */
function stopsWrites({ fault, direction, at, isOneDown }: Row): boolean {
  const isFromLeader = direction !== (at === "leader" ? "in" : "out");
  const stops = { outage: true, hole: isFromLeader, refused: direction === "both" };
  return isOneDown === true && stops[fault] === true;
}

export async function tryBetweenMembers(system: System, row: Row): Promise<string[]> {
  const { fault, at, isOneDown } = row;
  await using cluster = await startCluster(system, await makeLan(3));
  const [leader, follower, bystander] = cluster.members;
  const members = isOneDown ? [leader, follower] : cluster.members;
  if (isOneDown) await bystander.stop();
  const target = at === "leader" ? leader : follower;
  const others = members.filter((each) => each !== target);
  const [broken, acknowledged] = [[], []];
  const expect = (invariant: string, holds: boolean) => holds || broken.push(invariant);
  const put = async (member) => {
    const key = `key/${acknowledged.length}-${member.machine.name}`;
    return (await member.put(key)) && acknowledged.push(key);
  };

  const heal = await begin(
    row,
    target.machine,
    others.map(({ machine }) => machine),
  );
  if (fault === "refused") {
    const restarted = at === "leader" && !isOneDown ? bystander : follower;
    await restarted.stop();
    await restarted.start();
  }
  const url = `http://${follower.machine.address}:2379/v3/kv/put?[1-900]`;
  const curl = ["curl", "-s", "--noproxy", "*", "-m2", "--rate", "5/s", "-d", '{"key":"dw=="}', url];
  await using _application = background([...follower.machine.launcher, ...curl]);
  const large = fault in largeBytes && leader.put("large", "v".repeat(largeBytes[fault]), 5);
  const startMs = performance.now();
  await Bun.sleep(1000);
  const leftOf = (ms: number) => ms - (performance.now() - startMs);
  const hasPut = async () =>
    stopsWrites(row) || (await Promise.all((isOneDown ? members : others).map(put))).some(Boolean);
  const writesMs = fault === "throttle" ? 60_000 : 15_000;
  const servesOrIsUnready = async (member) =>
    (await member.keys("key/")) !== undefined || !(await member.isReady());
  const [resumes, probesAreTrue] = await Promise.all([
    within(leftOf(writesMs), hasPut),
    // A member that has just started is not ready either, so the probes count only near the end of the time.
    Bun.sleep(leftOf(faultMsMin)).then(() =>
      every(members, (member) => within(leftOf(15_000), () => servesOrIsUnready(member))),
    ),
    large,
  ]);
  expect("writes resume", resumes);
  expect("a ready member serves reads", probesAreTrue);
  // A large request that is lost on its way to the leader never reaches the log.
  const hasPutLarge = () =>
    every(isOneDown ? [leader] : others, (member) => member.put("large", "v".repeat(2000)));
  if (fault === "hole" && isOneDown)
    await Promise.all([follower.put("large", "v".repeat(2000)), Bun.sleep(faultMsMin)]);
  if (fault === "hole" && !stopsWrites(row)) expect("large writes resume", await within(30_000, hasPutLarge));
  expect("writes continue", await within(writesMs, hasPut));
  const mayGiveWay = !isOneDown && at === "leader" && ["hole", "refused"].includes(fault);
  expect("the leader stays", mayGiveWay || !members.some(({ log }) => givesWay.test(log)));

  await heal();
  const hasAll = async (member) => {
    const keys = new Set(((await put(member)) && (await member.keys("key/"))) || []);
    return acknowledged.slice(0, count).every((key) => keys.has(key)) && keys.size > 0 && member.isReady();
  };
  const count = acknowledged.length;
  expect(
    "all members recover, with every write",
    await every(members, (each) => within(60_000, () => hasAll(each))),
  );
  if (broken.length > 0 && system === "kvraft")
    console.log(members.map(({ log }) => log.slice(-2500)).join("\n"));
  return broken;
}
