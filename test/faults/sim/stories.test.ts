// Goal: each situation that once showed a fault, or that shows a rare canary, arises and passes all checkers.
// `SEED=n TRACE=1` with `-t TITLE` prints every event of one story.
import { expect, test } from "bun:test";
import { repetitions } from "../../support/repetitions.ts";
import { stories } from "./stories/all.ts";
import { runStory } from "./story.ts";

const { SEED } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: repetitions(3, 20, 1) }, (_, at) => at + 1);

for (const story of Object.values(stories))
  test(story.title, async () => {
    for (const seed of seeds) {
      const { reason, lastEvents, coverage } = await runStory(story, seed);
      expect(reason, `SEED=${seed}\n${lastEvents.join("\n")}`).toBeUndefined();
      expect(coverage.hopeless, `SEED=${seed}`).toBe(story.isHopeless ? 1 : 0);
    }
  });
