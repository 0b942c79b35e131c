import { beforeAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { type Canary, canaryNamed, editedTexts } from "./canary.ts";
import type { Finding } from "./canary-search.ts";
import { isSwitchable } from "./canary-switch.ts";
import { stories } from "./stories/all.ts";
import { runStory } from "./story.ts";

// Goal: the simulator finds each of these deliberate faults within a limited number of seeds, so a run without a
// failure means something. Method: other processes break the code while they load it. Most canaries share one
// process (canary-switch.ts).
// `UPDATE=1` writes the seeds that found the faults into canary-seeds.json, so that the next run is fast.

const names = readdirSync("test/faults/sim/canaries")
  .filter((name) => name.endsWith(".ts"))
  .map((name) => name.slice(0, -".ts".length))
  .sort();

const canaries = new Map<string, Canary>();
for (const name of names) canaries.set(name, await canaryNamed(name));

const findings = new Map<string, Finding>();
let errors = "";

async function run(program: string, args: readonly string[]): Promise<void> {
  const child = Bun.spawn([process.execPath, `test/faults/sim/${program}`, ...args], { stderr: "pipe" });
  const [output, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  errors += stderr;
  for (const finding of Bun.JSONL.parse(output) as Finding[]) findings.set(finding.name, finding);
}

beforeAll(async () => {
  const switchable = names.filter((name) => isSwitchable(canaries.get(name)!));
  await run("canary-batch.ts", switchable);
  for (const name of names) if (!switchable.includes(name)) await run("canary-main.ts", [name]);
  for (const { name, seed, seeds } of findings.values())
    if (seeds > 1)
      console.warn(
        `The remembered seed misses ${name}; seed ${seed} found it after ${seeds} worlds. Run this file with UPDATE=1`,
      );
  if (process.env["UPDATE"] !== "1") return;
  const seeds = Object.fromEntries(names.map((name) => [name, findings.get(name)?.seed]));
  await Bun.write("test/faults/sim/canary-seeds.json", `${JSON.stringify(seeds, undefined, 2)}\n`);
}, 5_400_000);

const table = await Bun.file("test/faults/sim/CANARIES.md").text();

for (const name of names)
  test(`the simulator finds ${name}`, async () => {
    const canary = canaries.get(name)!;
    expect(editedTexts(canary).size).toBeGreaterThan(0);
    expect(findings.get(name)?.seeds, `within ${canary.runsMax} seeds ${errors}`).toBeGreaterThan(0);
    // An edit that uses an outdated name fails too, but proves nothing.
    expect(findings.get(name).found).not.toMatch(/is not (defined|a function)/);
    // A story that fails without the fault proves nothing either.
    if (canary.story)
      expect((await runStory(stories[canary.story], findings.get(name).seed)).reason).toBeUndefined();
  });

test("the process with many canaries finds no fault while all of them are switched off", () => {
  expect(findings.get("none"), errors).toEqual({ name: "none", seeds: 0, found: "" });
});

test("the table of canaries names each canary with its fault", () => {
  const rows = [...table.matchAll(/^\| `([a-z0-9-]+)` \| (.+?) \|/gm)].map(
    ([, name, fault]) => [name!, fault!] as const,
  );
  expect(rows.map(([name]) => name)).toEqual(names);
  for (const [name, fault] of rows) expect(fault).toBe(canaries.get(name)!.fault);
});
