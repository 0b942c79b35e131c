import { afterAll, expect, test } from "bun:test";
import { plainResult } from "../../../src/kv/result.ts";
import * as product from "../../../src/kv/session-table.ts";
import { sessionLifeMs } from "../../../src/wire/state-limits.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { importWithFault, searchStates } from "../../support/state-search.ts";

afterAll(cleanUp);

// Goal: no order of commands, late repeats, evictions, expiries and snapshots lets a command be applied twice, or gives a
// repeat another result.
// Method: the search visits each state of the real table. Any command may enter the log at any time, and any number of times.

/** The clock moves in steps. A session lives for two of them, and may be born one step ahead of the clock. */
const stepMs = sessionLifeMs / 2;

interface Bounds {
  /** The step at which each session is born. */
  readonly births: readonly number[];
  readonly capacity: number;
  readonly commands: number;
  readonly steps: number;
}

function sessionModel({ births, capacity, commands, steps }: Bounds, { SessionTable } = product) {
  const stamps = births.flatMap((birth, at) =>
    Array.from({ length: commands }, (_, before) =>
      // A client waits for each result, or sends all commands at once.
      [...new Set([0, before])].map((acknowledged) => ({
        ...{ name: `s${at}`, bornMs: birth * stepMs },
        ...{ sequence: before + 1, acknowledged },
      })),
    ).flat(),
  );

  /** A table cannot be copied, so each state is made from its history. */
  function stateAfter(history) {
    const stored = new Map();
    const records = {
      read: (name) => stored.get(name),
      write: ({ name, record }) => (record ? stored.set(name, record) : stored.delete(name)),
    };
    // The memory holds the results of one session, and the others are parked.
    const open = (floorMs) => new SessionTable(records, floorMs, capacity, undefined, 64);
    const save = () => table.takeChanges().forEach(records.write);
    let [table, step, index, violation] = [open(0), 1, 0, undefined];
    const applied = new Map();
    /** The names of the sessions, the one that was used last at the end. */
    const used = new Set();
    for (const event of history) {
      if (event === "time passes") step++;
      else if (event === "a snapshot is restored") {
        save();
        table = open(table.bornFloorMs);
        table.load(Array.from(stored, ([name, record]) => ({ name, record })));
      } else {
        const id = `${event.name}/${event.sequence}`;
        const verdict = table.admit(event, 0, step * stepMs);
        const revision = 1 + stamps.findIndex((each) => `${each.name}/${each.sequence}` === id);
        if (verdict.kind === "duplicate" && verdict.result.revision !== applied.get(id))
          violation = "a repeat gets another result";
        if (verdict.kind !== "apply") continue;
        if (applied.has(id)) violation = "a command is applied twice";
        applied.set(id, revision);
        table.record(event, 0, ++index, step * stepMs, plainResult("OK", revision));
        used.delete(event.name);
        used.add(event.name);
      }
    }
    save();
    const sessions = [...used].map((name) => `${name}:${stored.get(name)?.toHex()}`);
    const isRestored = history.includes("a snapshot is restored");
    const isFresh = history.at(-1) === "a snapshot is restored";
    const key = `${[step, table.bornFloorMs, isRestored, isFresh, sessions, [...applied.keys()].sort()]}`;
    return { history, step, key, violation };
  }

  return {
    initial: stateAfter([]),
    keyOf: ({ key, violation }) => key + violation,
    violationOf: ({ violation }) => violation,
    stepsOf: ({ history, step }) =>
      [
        ...stamps.filter(({ bornMs }) => bornMs <= (step + 1) * stepMs),
        "a snapshot is restored",
        ...(step < steps ? ["time passes"] : []),
      ].map((event) => [JSON.stringify(event), stateAfter([...history, event])]),
  };
}

const small = { births: [1, 2, 3], capacity: 1, commands: 2, steps: 5 };
const medium = { births: [1, 2, 2], capacity: 2, commands: 2, steps: 4 };
const large = { births: [1, 2, 2, 3], capacity: 2, commands: 2, steps: 7 };

test.each([small, isThorough ? large : medium])(
  "no state within %j breaks a guarantee",
  (bounds) => {
    const { states, ...found } = searchStates(sessionModel(bounds));
    console.log(`${states} states`);
    expect(found).toEqual({});
    expect(states).toBeGreaterThan(1000);
  },
  1_800_000,
);

const [twice, wrong] = [/applied twice/, /another result/];

test.each([
  ["an eviction lowers the floor", "Math.max(this.#bornFloorMs, session.bornMs)", "session.bornMs", twice],
  ["a session born at the floor opens", "stamp.bornMs > this.#born", "stamp.bornMs >= this.#born", twice],
  ["an old session opens", " && clockMs - stamp.bornMs <= sessionLimits.lifeMs", "", twice],
  ["a session expires before its birth has aged", "Math.max(clockMs, session.bornMs)", "clockMs", twice],
  ["a snapshot loses the floor", "this.#bornFloorMs = bornFloorMs;", "this.#bornFloorMs = 0;", twice],
  [
    "a snapshot loses a session",
    "sessions.push(session);",
    "if (name !== 's0') sessions.push(session);",
    twice,
  ],
  ["a repeat gets the oldest result", "[stamp.sequence - session.first]", "[0]", wrong],
])("the search finds that %s", async (_, from, to, violation) => {
  const broken = await importWithFault("src/kv/session-table.ts", from, to);
  expect(searchStates(sessionModel(small, broken)).violation).toMatch(violation);
});
