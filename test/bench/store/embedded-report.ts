/** The second table of `make bench NAME=store`: the embedded database with its log, beside other embedded databases. */
import { isInstalled, subjects } from "./embedded-subjects.ts";
import type { Parts } from "./parts.ts";
import { count, median } from "./report.ts";

/** For each database, the figures of each round. */
export type EmbeddedFigures = Record<string, Record<string, number>[]>;

export async function measureEmbedded(
  parts: Parts,
  { seed, keys, rounds, slowRounds }: { seed: number; keys: number; rounds: number; slowRounds: number },
): Promise<EmbeddedFigures> {
  const measured: EmbeddedFigures = {};
  for (let round = 0; round < rounds; round++)
    for (const subject of Object.keys(subjects)) {
      if (subject === "lmdb" && !isInstalled(subject)) continue;
      if (round >= slowRounds && ["bun:sqlite", "lmdb"].includes(subject)) continue;
      const options = { seed: seed + round, keys, subject, memtableBytesMax: 0 };
      const { figures } = await parts.run<Record<string, number>>("embedded", options);
      parts.remove("embedded");
      measured[subject] = [...(measured[subject] ?? []), figures];
    }
  return measured;
}

export function printEmbedded(measured: EmbeddedFigures, keys: number): void {
  const names = Object.keys(measured);
  const print = (what: string, cells: string[]) =>
    console.log((what.padEnd(30) + cells.map((cell) => cell.padStart(15)).join("")).trimEnd());
  console.log(`\nEmbedded and durable: ${count(keys)} keys, default options, time for each key, medians`);
  print("", [...names, "interface", "classic / ours"]);
  for (const what of Object.keys(measured["KvraftLevel"]![0]!)) {
    const of = (name: string) => median(measured[name]!.map((figures) => figures[what]!))!;
    const ratio = of("classic-level") / of("KvraftLevel");
    const figures = [...names.map(of), of("KvraftLevel") - of("kvraft/leveldb"), ratio];
    print(
      what,
      figures.map((each) => each.toFixed(2)),
    );
  }
  console.log('"interface" is KvraftLevel minus kvraft/leveldb: the cost of abstract-level and its adapter.');
  if (!isInstalled("lmdb")) console.log("lmdb was left out; `npm install --no-save lmdb` adds it.");
}
