/**
 * `make canaries`: rewrites CANARIES.md. For each deliberate fault, the table says how many seeds the simulator needs
 * to find it, counted from 1, from 10,001 and from 20,001. With NEW=1, only canaries that are not in the table yet are
 * run.
 */
import { readdirSync } from "node:fs";
import { canaryNamed } from "./canary.ts";

const names = readdirSync("test/faults/sim/canaries")
  .map((name) => name.replace(/\.ts$/, ""))
  .sort();
const starts = [1, 10_001, 20_001];
/** A search ends after this many seeds. */
const runsMax = 600;

async function seedsNeeded(
  name: string,
  start: number,
): Promise<{ readonly seeds: number; readonly found: string }> {
  const child = Bun.spawn([
    process.execPath,
    "test/faults/sim/canary-main.ts",
    name,
    String(start),
    String(runsMax),
  ]);
  return JSON.parse(await new Response(child.stdout).text());
}

const known = await Bun.file("test/faults/sim/CANARIES.md").text();
const rows = new Map<string, string>();
const { NEW: isOnlyNew } = process.env;
if (isOnlyNew === "1")
  for (const [row, name] of known.matchAll(/^\| `([a-z0-9-]+)` \|.*$/gm)) rows.set(name!, row);
const queue = names.filter((name) => !rows.has(name));
async function work(): Promise<void> {
  for (let name = queue.shift(); name !== undefined; name = queue.shift()) {
    const canary = await canaryNamed(name);
    const results: Awaited<ReturnType<typeof seedsNeeded>>[] = [];
    for (const start of starts) results.push(await seedsNeeded(name, start));
    const needed = results.map(({ seeds }) => (seeds === 0 ? `> ${runsMax}` : String(seeds)));
    const found = results.find(({ seeds }) => seeds > 0)?.found ?? "";
    const incidents = canary.story
      ? `story \`${canary.story}\``
      : ((canary.kinds ?? canary.losses)?.join(", ") ?? "any");
    rows.set(
      name,
      `| \`${name}\` | ${canary.fault} | ${needed.join(", ")} | ${incidents} | ${canary.runsMax} | ${readable(found)} |`,
    );
    console.log(`${name}: ${needed.join(", ")}`);
  }
}
await Promise.all([work(), work()]);

/** Returns a short text without the parts that differ from run to run. */
function readable(found: string): string {
  const text = found.replace(/\b[0-9a-f]{16}\b/g, "a node").replaceAll("|", "/");
  return text.length <= 120 ? text : `${text.slice(0, 117)}...`;
}

await Bun.write(
  "test/faults/sim/CANARIES.md",
  `# Canaries: deliberate faults that the simulator has to find

Each canary is a file in \`canaries/\`. It changes a few lines of the production code while a process of its own loads this code.
\`canaries.release.test.ts\` runs each canary, and expects that the simulator finds the fault within the bound, in seeds. \`make canaries\` rewrites this
table. The seeds needed are counted from 1, from 10,001 and from 20,001. Rare faults are searched in worlds that have only the
necessary kinds of incident, and the rarest in a directed story. The last column quotes the rule that was broken, or the failure.

| canary | what is broken | seeds needed | incidents | bound | what the simulator says |
| --- | --- | --- | --- | --- | --- |
${names.map((name) => rows.get(name)).join("\n")}
`,
);
