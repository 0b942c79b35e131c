/**
 * Goal: if an earlier release has served a situation, this build serves the same keys at the same addresses. Method: both
 * start on copies of each generated situation (starts/situations.ts). A fixed sample is compared with the previous release.
 * With SLOW=1, all situations are compared with the last two releases.
 *
 * MATCH=text chooses situations by their titles. BUILD=VERSION judges that release, by the releases before it.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory, track } from "../../../support/processes/processes.ts";
import { chooseSeed, isThorough } from "../../../support/repetitions.ts";
import { makeMachines } from "../../stock/machines.ts";
import { programOf, released } from "../release-programs.ts";
import { intended } from "./starts/intended.ts";
import { allSituations, machines, situationOf, titleOf } from "./starts/situations.ts";

const { BUILD, MATCH } = process.env;
const seed = chooseSeed(1);
const sampleSize = 28;

const judges = Object.keys(released).filter((version) => !BUILD || Bun.semver.order(version, BUILD) < 0);
const earlier = judges.slice(isThorough && !BUILD ? -2 : -1);

/** Starts that some release has lost. */
const regressions = [
  { directory: "second founder", list: "shrunk", address: "new", flag: "force" },
  { command: "etcd", clients: "db1:0" },
  { machine: "db1 beside localhost", clients: "localhost:2379,db1:2379" },
  { clients: "localhost:2379,127.0.0.1:2379" },
].map(situationOf);

const generated = allSituations(seed).filter((each) => titleOf(each).includes(MATCH ?? ""));
const situations = isThorough || MATCH ? generated : [...regressions, ...generated.slice(0, sampleSize)];
const outcomes = new Map(situations.map((each) => [each, Promise.withResolvers()]));

const script = (name: string) => [process.execPath, join(import.meta.dir, "starts", name)];
const makeMachine = async (name: string) => (await makeMachines(machines[name], 1))[0];

async function runLane(name: string, queue, words: string[]): Promise<void> {
  const { launcher } = await makeMachine(name);
  const child = track(Bun.spawn([...launcher, ...script("trial.ts"), ...words], { stdin: "pipe" }));
  const lines = createInterface({ input: Readable.fromWeb(child.stdout) })[Symbol.asyncIterator]();
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
    await child.stdin.write(`${JSON.stringify(next)}\n`);
    const { value = '{"losses": ["the trial has crashed"]}' } = await lines.next();
    outcomes.get(next).resolve(JSON.parse(value));
  }
}

beforeAll(async () => {
  const fixtures = temporaryDirectory();
  const programs = await Promise.all(earlier.map(programOf));
  const { launcher } = await makeMachine("Debian");
  const making = track(Bun.spawn([...launcher, ...script("fixtures.ts"), programs[0], fixtures]));
  expect(await making.exited).toBe(0);
  const judged = BUILD ? await programOf(BUILD) : binary;
  const words = [fixtures, binary, judged, ...earlier.map((version, at) => `${version}=${programs[at]}`)];
  for (const [name, queue] of Map.groupBy(situations, ({ machine }) => machine))
    void runLane(name, queue, words);
});
afterAll(cleanUp);

test.each(situations.map((each) => [titleOf(each), each]))(`%s (SEED=${seed})`, async (_, situation) => {
  const { served, losses } = await outcomes.get(situation).promise;
  expect(losses, JSON.stringify(served)).toEqual([]);
});

test.skipIf(MATCH)(
  "the earlier release has served keys in many situations, and has refused some",
  async () => {
    const all = await Promise.all([...outcomes.values()].map(({ promise }) => promise));
    const share = (has) => all.filter(({ served }) => has(served[earlier[0]])).length / all.length;
    const [serving, refusing] = [
      share(({ local, current }) => local || current),
      share(({ refusal }) => refusal),
    ];
    console.log(`${all.length} situations: ${serving.toFixed(2)} with keys, ${refusing.toFixed(2)} refused`);
    expect(serving).toBeGreaterThan(0.2);
    expect(refusing).toBeGreaterThan(0.05);
  },
);

test("the changelog has each intended difference", () => {
  const sections = readFileSync(join(import.meta.dir, "../../../../CHANGELOG.md"), "utf8").split(/^## /m);
  for (const { since, changelog } of intended)
    expect(sections.find((section) => section.startsWith(since))).toContain(changelog);
});
