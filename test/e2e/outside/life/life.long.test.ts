// Goal: a user who chains the guides, and does what each message says, keeps one cluster and all its data.
// Method: life.ts draws ordinary steps on the binary, and remedies.ts follows the messages. `SEED=n` repeats the steps of a
// life, but not their timing. `RUNS=100 FROM=n` takes other seeds.
import { afterEach, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { freshSeed, hasFreshSeeds, repetitions } from "../../../support/repetitions.ts";
import { Life } from "./life.ts";

afterEach(cleanUp);

const { SEED, FROM, RUNS } = process.env;
const careless = {
  listsAll: false,
  heedsWarnings: false,
  hasMachines: false,
  beginsWithPreviousRelease: false,
};

test.each([
  ["the first server loses its disk", ["grow", "loseFirstDisk"]],
  ["status is read after that loss", ["grow", "loseFirstDiskAndAsk"]],
  ["a backup is restored", ["grow", "backUp", "restore"]],
  ["a server with rejoin loses its disk", ["grow", "enableRejoin", "loseFirstDisk"]],
  ["all members move at once", ["grow", "moveAll"]],
])("files that list one server: %s", (_, steps) => Life.live(1, careless, steps));

test("a cluster grows across machines from localhost", () =>
  Life.live(1, { ...careless, hasMachines: true }, ["grow"]));

const first = Number(SEED ?? FROM ?? (hasFreshSeeds ? freshSeed() : 1));
const count = SEED === undefined ? Number(RUNS ?? repetitions(10, 100, 3)) : 1;

test.each(Array.from({ length: count }, (_, at) => first + at))("the life of seed %d", (seed) =>
  Life.live(seed, {}, 8),
);
