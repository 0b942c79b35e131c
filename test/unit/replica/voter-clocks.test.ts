import { expect, test } from "bun:test";
import { VoterClocks } from "../../../src/replica/voter-clocks.ts";

test("a reply to the first heartbeat of a round is not dated by a repetition of that round", () => {
  const clocks = new VoterClocks(1);
  clocks.asked(1, 1000);
  clocks.asked(2, 1001);
  clocks.asked(2, 1100);
  clocks.answered("a", 2, 5005, 1200, 5200);
  expect(clocks.wallMsOf("a", 1200)).toBe(5200);
});
