// Loaded into a server with --preload (see probes.ts). Each SIGUSR2 ends a measurement and begins the next one.
import { renameSync, writeFileSync } from "node:fs";

const beatMs = 5;

function answer(value) {
  const path = `${process.env.PROBE_FOLDER}/${process.pid}`;
  writeFileSync(`${path}.new`, JSON.stringify(value));
  renameSync(`${path}.new`, path);
}

/** Answers with the longest time between two calls of a timer. */
function watchStops() {
  let [lastMs, longestMs] = [performance.now(), 0];
  const beat = () => {
    const nowMs = performance.now();
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
  };
  setInterval(beat, beatMs).unref();
  process.on("SIGUSR2", () => {
    beat();
    answer(longestMs);
    [lastMs, longestMs] = [performance.now(), 0];
  });
}

if (Bun.isMainThread) watchStops();
