import type { Edit } from "../canary.ts";

const edit = (file: string, from: string, to: string): Edit => ({
  file: `src/client/transact/${file}`,
  from,
  to,
});

/** Deliberate faults of `transact`, each with the violation that the checker must report. */
export const canaries: Record<string, { readonly edits: readonly Edit[]; readonly finding: RegExp }> = {
  "no condition for a missing key": {
    edits: [
      edit(
        "transact-attempt.ts",
        "this.readSet.addKey(key, record);",
        "if (record) this.readSet.addKey(key, record);",
      ),
    ],
    finding: /^not serializable.*"type":"get/,
  },
  "no condition for an insertion into a range": {
    edits: [edit("read-set.ts", "united(this.#coverages.flatMap(coveredBy))", "[]")],
    finding: /^not serializable.*"type":"(scan|count)"/,
  },
  "no condition for a deletion from a range": {
    edits: [edit("merging-cursor.ts", "this.#readSet.addKey(stored.key, stored);", "")],
    finding: /^not serializable.*"type":"(scan|count)"/,
  },
  "a read at a newer revision": {
    edits: [edit("revision-reader.ts", "{ ...asked, revision: this.revision }", "asked")],
    finding: /^(no such state|not serializable)/,
  },
  "a repeat after an unknown outcome": {
    edits: [
      edit(
        "transact-call.ts",
        "const change = changeOf(",
        "rest.timeoutMs = Math.min(rest.timeoutMs, 100);\n    const change = changeOf(",
      ),
      edit(
        "transact-call.ts",
        "tooMuch() : this.#withConflicts(error);",
        'tooMuch() : error.outcome === "unknown" ? conflict() : this.#withConflicts(error);',
      ),
    ],
    finding: /^(applied twice|wrong outcome)/,
  },
};
