import { expect, test } from "bun:test";
import { BunClock } from "../../../src/env/bun-clock.ts";

test.each([2 ** 31, 1e10, Number.POSITIVE_INFINITY])(
  "%p ms are not over at once, though the system's timers count to 2^31 only",
  async (ms) => {
    let isOver = false;
    const timer = new BunClock().after(ms, () => {
      isOver = true;
    });
    await Bun.sleep(30);
    timer.cancel();
    expect(isOver).toBe(false);
  },
);
