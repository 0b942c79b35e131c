import { expect, jest, test } from "bun:test";
import { showElapsed } from "../../../src/cli/output/progress-line.ts";

function shownFor(ms, isTerminal) {
  const written = [];
  jest.useFakeTimers();
  try {
    const progress = showElapsed({ isTerminal, write: (text) => written.push(text) }, () => "searching");
    jest.advanceTimersByTime(ms);
    progress[Symbol.dispose]();
    jest.advanceTimersByTime(5_000);
  } finally {
    jest.useRealTimers();
  }
  return written;
}

test("work without a result shows its time at a terminal, from its first second until its end", () => {
  expect(shownFor(2_500, true)).toEqual(["\r\x1b[Ksearching, 1s", "\r\x1b[Ksearching, 2s", "\r\x1b[K"]);
  expect([shownFor(900, true), shownFor(2_500, false)]).toEqual([[], []]);
});
