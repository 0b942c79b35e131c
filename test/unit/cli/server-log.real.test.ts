import { expect, test } from "bun:test";
import { ServerLog } from "../../../src/cli/server/log.ts";
import { RateLimitedLog } from "../../../src/rpc/rate-limited-log.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

function scene() {
  const clock = new ManualClock();
  clock.wallMs = () => Date.UTC(2026, 0, 2, 3, 4, 5, 678);
  const lines: string[] = [];
  const serverLog = new ServerLog({ write: (data) => void lines.push(String(data)) }, clock);
  return { clock, lines, serverLog, log: serverLog.log };
}

test("a log line has a time and a level, a line feed cannot forge a second one, and lower levels are left out", () => {
  const { lines, log } = scene();
  log("info", "listens on 127.0.0.1:5001");
  log("warn", "two\nlines\r\x1b[2J");
  log("debug", "nothing");
  expect(lines).toEqual([
    "2026-01-02T03:04:05.678Z info  listens on 127.0.0.1:5001\n",
    "2026-01-02T03:04:05.678Z warn  two | lines??[2J\n",
  ]);
});

test("a flood of one kind is counted, and hides no other kind", () => {
  const { clock, lines, log } = scene();
  for (let at = 1; at <= 833; at++) log("warn", `Refused "${"x".repeat(at % 50)}" from 10.0.0.1:${at}`);
  log("warn", "The disk is slow");
  expect(lines).toHaveLength(21);
  clock.run(10_000);
  expect(lines.at(-1)).toEndWith("from 10.0.0.1:833 (and 812 more)\n");
  log("warn", 'Refused "y" from 10.0.0.2:1');
  expect(lines).toHaveLength(23);
});

test("a flood of ever new kinds is bounded, hides no error, and is counted when the server stops", () => {
  const { lines, log, serverLog } = scene();
  serverLog.logFormat = "json";
  for (let at = 0; at < 5000; at++) log("warn", String.fromCodePoint(0x4e00 + at));
  log("error", "a\nb");
  serverLog.close();
  expect(lines).toHaveLength(222);
  expect(lines[220]).toBe('{"time":"2026-01-02T03:04:05.678Z","level":"error","message":"a\\nb"}\n');
  expect(JSON.parse(lines[221]!).more).toBe(5000 - 221);
});

test.each([0, 30])("the fatal error is the last line after %d warnings", (count) => {
  const { lines, log, serverLog } = scene();
  for (let at = 0; at < count; at++) log("warn", "slow");
  log("error", "The disk is full");
  serverLog.closeWith("The disk is full");
  expect(lines.at(-1)).toEndWith("error The disk is full\n");
  expect(lines.at(-2)).not.toBe(lines.at(-1));
});

test("refused connections that were not logged are counted", () => {
  const { clock, lines } = scene();
  const log = new RateLimitedLog(clock, (line) => lines.push(line));
  for (let at = 1; at <= 9; at++) log.tell(`Refused ${at}`, "the same reason");
  clock.run(10_000);
  log.check();
  log.check();
  expect(lines).toEqual(["Refused 1", "Refused 9 (and 7 more)"]);
});
