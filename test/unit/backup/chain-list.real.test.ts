import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { chainPrefixIn, listChains, unabridged } from "../../../src/backup/chain/chain-list.ts";
import { chainsOf } from "../../../src/backup/chain/chains.ts";
import { ChainChoice } from "../../../src/backup/chain/choice.ts";
import { formatIncrementName } from "../../../src/backup/chain/increment-name.ts";
import { latestPoint } from "../../../src/backup/chain/point.ts";
import { stretchesOf } from "../../../src/backup/chain/spans.ts";
import { SeenNames } from "../../../src/backup/schedule/seen-names.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { DirectoryStorage } from "../../../src/env/storage/directory-storage.ts";
import { repetitions } from "../../support/repetitions.ts";
import { eachSeed, eachSeedLater } from "../../support/seed.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";

afterAll(cleanUp);

/** Returns the names of 16 chains in no order. Some have a gap, a branch, a wrong clock, or no full backup. */
function drawNames(prng: Prng): string[] {
  const names: string[] = [];
  const checksumOf = (): string => prng.u32().toString(16).padStart(8, "0");
  let [revision, timeMs] = [1, 10_000_000];
  for (let chain = 0; chain < 16; chain++) {
    const full = { clusterId: "00000000000000c1", revision: Math.max(1, revision - prng.int(0, 3)), timeMs };
    const fault = prng.chance(1, 4) ? prng.pick(["gap", "branch", "other", "clock", "no full"]) : undefined;
    if (fault !== "no full") names.push(formatBackupName(full));
    const [count, at] = [prng.chance(1, 8) ? prng.int(0, 9) : prng.int(200, 250), prng.int(1, 200)];
    for (let number = 1, previous = checksumOf(); number <= count; number++) {
      revision += prng.int(0, 2);
      timeMs += 5_000;
      const kind = number === at ? fault : undefined;
      const errorMs = kind === "clock" ? prng.pick([-3_000_000, 3_000_000]) : 0;
      const increment = {
        full,
        number,
        revision,
        timeMs: timeMs + errorMs,
        previous,
        checksum: checksumOf(),
      };
      if (kind !== "gap") names.push(formatIncrementName(increment));
      if (kind === "branch") names.push(formatIncrementName({ ...increment, checksum: checksumOf() }));
      previous = kind === "other" ? checksumOf() : increment.checksum;
    }
  }
  return names
    .map((name) => [prng.u32(), name] as const)
    .sort(([a], [b]) => a - b)
    .map(([, name]) => name);
}

test("abridged chains give the same spans and choices as whole ones", async () => {
  await eachSeedLater(repetitions(2, 20), async (prng) => {
    const all = drawNames(prng).map((name) => ({ name, bytes: 1 }));
    // No file can be read, so only the names decide.
    const storage = {
      addressOf: String,
      read: async () => undefined,
      readStart: async () => undefined,
      list: async (prefix, isWanted) => all.filter(({ name }) => name.startsWith(prefix) && isWanted(name)),
    };
    const { files, abridged } = await listChains(storage);
    const [whole, short] = [chainsOf(all), chainsOf(files, abridged)];
    expect(abridged.size).toBeGreaterThan(5);
    expect(files.filter(({ name }) => abridged.has(chainPrefixIn(name))).length).toBeLessThanOrEqual(
      9 * abridged.size,
    );
    const expanded = await Promise.all(short.map((chain) => unabridged(storage, chain)));
    const namesOf = (chains) => chains.map(({ name, path, increments }) => [name, path, increments]);
    expect(namesOf(expanded)).toEqual(namesOf(whole));
    const spansOf = (chains) =>
      stretchesOf(chains).map(({ kind, from, to }) => [kind, from.revision, to.revision]);
    expect(spansOf(short)).toEqual(spansOf(whole));
    for (let round = 0; round < 15; round++) {
      const given = prng.pick([
        {},
        { revision: prng.int(1, 3_500) },
        { timeMs: prng.int(9_000_000, 28_000_000) },
      ]);
      const [point, name] = [
        { ...latestPoint, ...given },
        prng.chance(1, 4) ? prng.pick(all).name : undefined,
      ];
      const choose = async (chains) => {
        const choice = new ChainChoice(storage);
        return choice.choose(name ? await choice.chainsFrom(name, chains, point) : chains, point).then(
          ({ chain, point }) => [chain.name, chain.path, point],
          ({ message }) => message,
        );
      };
      expect(await choose(short), `${JSON.stringify(given)} ${name}`).toEqual(await choose(whole));
    }
  });
});

test("the names that were seen are exactly those that were added, also of branches", () => {
  eachSeed(2, (prng) => {
    const [names, seen] = [drawNames(prng), new SeenNames()];
    const added = new Set(names.filter(() => prng.chance(1, 2)));
    for (const name of added) seen.add(name);
    const prefix = chainPrefixIn(names[0]!);
    seen.deleteChain(prefix);
    expect(names.filter((name) => seen.has(name))).toEqual(
      [...added].filter((name) => !name.startsWith(prefix)),
    );
  });
});

test("a large directory is listed whole, and in pages", async () => {
  const storage = new DirectoryStorage(temporaryDirectory());
  const names = Array.from({ length: 2_500 }, (_, at) =>
    `${at}`.padEnd(120, "é".repeat(at % 2) || "n"),
  ).sort();
  for (const name of names) writeFileSync(storage.addressOf(name), "");
  expect((await storage.list()).map(({ name }) => name).sort()).toEqual(names);
  const paged: string[] = [];
  for (let after: string | undefined = ""; after !== undefined;) {
    const page = await storage.listPage("", after);
    paged.push(...page.files.map(({ name }) => name));
    after = page.next;
  }
  expect(paged).toEqual(names);
});
