/**
 * Runs one server with `history: {age: 7d}` on a disk of 1 GiB, in virtual time, and prints for each day how far the history
 * reaches back and how much of the disk is used. The load overwrites 10,000 keys with values that do not compress.
 *
 * Options in the environment: DAYS [8]; RATE [1], puts a second; BYTES [200] of a value.
 *
 * @benchmark A week of history on a disk of 1 GiB, in virtual time: DAYS=8, RATE=1, BYTES=200
 */
import { randomBytes } from "node:crypto";
import { defaultHistory, defaultTimings } from "../../src/config/defaults.ts";
import { metric } from "../support/simulated/scrape.ts";
import { World } from "../support/simulated/world.ts";

const { DAYS = "8", RATE = "1", BYTES = "200" } = process.env;
const [days, rate, bytes] = [DAYS, RATE, BYTES].map(Number);
const [keys, daySeconds, mebibyte] = [10_000, 86_400, 2 ** 20];
/** The puts of this many seconds are sent together, and the clock then jumps, because each idle tick costs real time. */
const stepSeconds = 60;

const world = new World(1);
const [machine] = world.machines;
machine.diskBytes = 1024 * mebibyte;
// Lease time, by which the history ages, stops in a jump that is longer than an election timeout.
world.timings = {
  ...defaultTimings,
  tickMs: 1000,
  heartbeatMs: 1000,
  electionMinMs: 200_000,
  electionMaxMs: 300_000,
};
machine.start({ history: { ...defaultHistory, ageMs: 7 * daySeconds * 1000 } });
for (; !machine.server.isLeader; world.clock.run(1000)) await world.run(5);
const client = world.client();

console.log("day  puts  history (days)  disk (MiB)  highest (MiB)  writable (MiB)");
let [puts, highestBytes] = [0, 0];
for (let seconds = stepSeconds; seconds <= days * daySeconds; seconds += stepSeconds) {
  const endMs = world.clock.monotonicMs() + stepSeconds * 1000;
  const put = () => client.put(`services/web/${(puts++ * 7919) % keys}`, randomBytes(bytes));
  await world.wait(Promise.all(Array.from({ length: rate * stepSeconds }, put)));
  world.clock.standStill(endMs - world.clock.monotonicMs());
  await world.run(2);
  highestBytes = Math.max(highestBytes, machine.disk.usedBytes);
  if (seconds % (daySeconds / 2) !== 0) continue;
  const kept = metric(machine, "revision") - metric(machine, "compact_revision");
  const sizes = [machine.disk.usedBytes, highestBytes, metric(machine, "disk_writable_bytes")];
  const row = [seconds / daySeconds, puts, (kept / rate / daySeconds).toFixed(2)];
  console.log([...row, ...sizes.map((size) => Math.round(size / mebibyte))].join("  "));
}
process.exit();
