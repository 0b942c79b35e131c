/** Deliberate faults that the model of the invariants must notice. `bun canaries.ts NAME` looks for one. */
import { editedTexts, loadInstead } from "../../faults/sim/canary.ts";

/** The search begins with `seed`, which has found the fault the last time. */
export const canaries = {
  "a restore takes the furthest of two branches without comparing them": {
    file: "src/backup/chain/lineage.ts",
    from: 'if (last <= after) return "none";',
    to: 'return "none";',
    seed: 28,
    noticed: /^1: /m,
  },
  "a restore takes the furthest of several clusters": {
    file: "src/backup/chain/choice.ts",
    from: "if (meant.length === 1) return meant[0]!;",
    to: "return this.lineage.newestOf(meant);",
    seed: 1,
    noticed: /^1: /m,
  },
  "an increment in the spool counts as saved": {
    file: "src/backup/schedule/continuous-backup.ts",
    from: "this.#report(chain, undefined);",
    to: "if (hasAllBeforeMs) this.#parts.saved(this.#parts.source.revision, hasAllBeforeMs);",
    seed: 3,
    noticed: /^2: revision \d+ is called saved/m,
  },
  "the check looks only at the names": {
    file: "src/backup/schedule/storage-watch.ts",
    from: "sizes.get(name) !== bytes",
    to: "!sizes.has(name)",
    seed: 9,
    noticed: /^2: a minute after .* was cut/m,
  },
  "rotation goes by the clock": {
    file: "src/backup/schedule/retention.ts",
    from: "if (head.errorKind === undefined && head.writer !== undefined)",
    to: "if (false)",
    seed: 1,
    noticed: /^3: the window has shrunk/m,
  },
  "no file is taken for a copy's": {
    file: "src/backup/schedule/storage-ownership.ts",
    from: "if (problem === undefined) continue;",
    to: "continue;",
    seed: 1,
    noticed: /^3: a cluster has removed/m,
  },
};

if (import.meta.main) {
  const { seed: first, noticed, ...edit } = canaries[process.argv[2]];
  loadInstead(editedTexts({ edits: [edit] }));
  const { cleanUp } = await import("../../support/state/directories.ts");
  const { runWorld } = await import("./invariants-run.ts");
  for (let seed = first; seed < first + 60; seed++) {
    const found = await runWorld(seed).then(
      () => "",
      ({ message }) => message,
    );
    cleanUp();
    if (!noticed.test(found)) continue;
    console.log(`seed ${seed}\n${found}`);
    break;
  }
}
