const tickMs = 50;

/**
 * Calls `run` after `ms`, counted in ticks of the event loop. A pause of the process counts as one tick, so other timers and
 * input have had their turns by then, however slow the machine is. `clearInterval` cancels it.
 */
export function afterRunning(ms: number, run: () => void): Timer {
  let ticks = 0;
  const timer = setInterval(() => {
    if (++ticks * tickMs < ms) return;
    clearInterval(timer);
    run();
  }, tickMs);
  return timer;
}
