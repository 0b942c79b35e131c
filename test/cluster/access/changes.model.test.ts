import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { repetitions } from "../../support/repetitions.ts";
import { shellOf } from "../coordination/shell.ts";
import { alice, withUsers } from "./client-stage.ts";

// Goal: beside other writers, `history --prefix` lists exactly the acknowledged changes, and `undo` takes back exactly its
// revisions. The model is the list of what each revision has written, as a watch from the start delivers it; who wrote it
// comes from the writers' own answers.

const seeds = process.env["SEED"] ? [Number(process.env["SEED"])] : [...Array(repetitions(4, 40, 1)).keys()];
const long = "x".repeat(3000);

test.each(seeds)("history --prefix and undo agree with the model; seed %d", (seed) =>
  withUsers(async (stage) => {
    const { admin, sleep } = stage;
    const prng = new Prng(seed);
    const [authors, log] = [new Map(), new Map()];
    const watch = admin.watch();
    await watch.started;
    const watching = (async () => {
      for await (const { revision, events } of watch)
        log.set(revision, new Map(events.map(({ keyText, valueText }) => [keyText, valueText])));
    })();
    const settled = async (revision) => {
      while (revision > 1 && !log.has(revision)) await sleep(1);
    };
    const valueAt = (key, revision) =>
      [...log].findLast(([at, keys]) => at <= revision && keys.has(key))?.[1].get(key);

    let [isOver, serial] = [false, 0];
    const write = async (client, user, directories) => {
      while (!isOver) {
        const directory = prng.pick(directories);
        // Long keys spread a revision over several rows of events.
        const isLarge = prng.int(0, 15) === 0;
        const keys = new Set(
          Array.from(
            { length: isLarge ? 60 : prng.int(1, 3) },
            () => `${directory}${prng.int(0, isLarge ? 99 : 24)}${isLarge ? long : ""}`,
          ),
        );
        const changes = [...keys].map((key, at) =>
          at > 0 && prng.int(0, 1) ? { type: "delete", key } : { type: "put", key, value: `${++serial}` },
        );
        authors.set(await client.batch(changes), user);
        await sleep(prng.pick([0, 1, 5, 80]));
      }
    };
    const writers = [
      write(stage.as(alice), "alice", ["shop/a/", "shop/b/"]),
      write(admin, "root", ["shop/a/", "bank/"]),
    ];
    const run = shellOf(stage, () => stage.as(alice));
    const seen = { undone: 0, conflicts: 0, summaries: 0, prevented: 0 };

    for (let round = 0; round < 25 || Object.values(seen).includes(0); round++) {
      await sleep(prng.int(10, 100));
      const prefix = prng.pick(["shop/", "shop/a/", "shop/b/1"]);
      const within = (revision) => [...log.get(revision)].filter(([key]) => key.startsWith(prefix));
      const newest = Math.max(1, ...authors.keys());
      const since = prng.int(1, newest);
      await settled(newest);
      const { out } = await run(
        `history --prefix ${prefix} --revision ${newest} --since ${since} --long -o json`,
      );
      const lines = out
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line));
      const listed = [...log.keys()]
        .filter((at) => at > since && at <= newest && within(at).length > 0)
        .reverse();
      const expected = listed.flatMap((revision) => {
        const keys = within(revision).map(([key, value]) => ({
          key,
          type: value === undefined ? "delete" : "put",
        }));
        const put = keys.filter(({ type }) => type === "put").length;
        const many = {
          firstKey: keys[0].key,
          type: "many",
          counts: { put, delete: keys.length - put, expired: 0 },
        };
        // Only the undo, which alice runs, makes revisions that no writer knows.
        const origin = { revision, user: authors.get(revision) ?? "alice", time: expect.any(String) };
        return (keys.length > 10 ? [many] : keys).map((line) => ({ ...line, ...origin }));
      });
      expect(lines).toEqual(expected);
      seen.summaries += lines.filter(({ type }) => type === "many").length;
      if (listed.length === 0) continue;

      const undone = [
        ...new Set(Array.from({ length: prng.int(1, 3) }, () => prng.pick(listed.slice(0, 8)))),
      ];
      const isPartial = round % 2 === 0;
      const flags = `--prefix ${prefix} --yes -o json${isPartial ? " --partial" : ""}`;
      const { status, out: json } = await run(`undo ${undone.join(" ")} ${flags}`);
      const { revision: planned, counts } = JSON.parse(json);
      const end = await admin.put("end", "");
      authors.set(end, "root");
      await sleep(100);
      await settled(end);
      const own = [...log.keys()].filter((at) => at > planned && at < end && !authors.has(at));
      const until = own[0] ?? end;
      const wanted = new Map();
      let [mustConflict, mayConflict] = [false, false];
      for (const key of new Set(undone.flatMap((at) => within(at).map(([key]) => key)))) {
        const first = Math.min(...undone.filter((at) => log.get(at).has(key)));
        const isChanged = [...log].some(
          ([at, keys]) => at > first && at <= planned && keys.has(key) && !undone.includes(at),
        );
        const isRaced = [...log].some(([at, keys]) => at > planned && at < until && keys.has(key));
        const old = valueAt(key, first - 1);
        if (old !== valueAt(key, planned) && !isChanged) wanted.set(key, { old, isRaced });
        mustConflict ||= old !== valueAt(key, planned) && isChanged;
        mayConflict ||= mustConflict || isRaced;
      }
      const written = own.flatMap((at) => [...log.get(at)]);
      for (const [key, value] of written) {
        expect([wanted.has(key), value]).toEqual([true, wanted.get(key)?.old]);
        expect(valueAt(key, until - 1)).toBe(valueAt(key, planned));
      }
      expect(counts.conflict > 0 ? mayConflict : !mustConflict).toBe(true);
      const isPrevented = !isPartial && counts.conflict > 0;
      if (isPrevented) expect(written).toEqual([]);
      else
        for (const [key, { isRaced }] of wanted)
          if (!isRaced || !isPartial) expect(written.map(([key]) => key)).toContain(key);
      seen.prevented += Number(isPrevented && wanted.size > 0);
      expect([counts.restore + counts.revert + counts.delete, status]).toEqual([
        written.length,
        Number(counts.conflict > 0),
      ]);
      seen.undone += written.length;
      seen.conflicts += counts.conflict;
    }
    isOver = true;
    await Promise.all(writers);
    watch.close();
    await watching;
  }, 3)(),
);
