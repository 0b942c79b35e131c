import { expect, test } from "bun:test";
import { suggest } from "../../../src/config/suggest.ts";
import { formatDuration, formatSize, parseDuration, parseSize } from "../../../src/config/units.ts";

test("durations are numbers of milliseconds, or numbers with a unit", () => {
  const golden: [string, number | undefined][] = [
    ["50ms", 50],
    ["5s", 5000],
    ["1m", 60_000],
    ["1h", 3_600_000],
    ["250", 250],
    ["0", 0],
    ["1.5s", 1500],
    ["4.1s", 4100],
    ["2 s", 2000],
    [" 2s ", 2000],
    ["1.5ms", undefined],
    ["-5s", undefined],
    ["5S", 5000],
    ["5 days", 432_000_000],
    ["1h30m", 5_400_000],
    ["1 hour 30 min", 5_400_000],
    ["1h0m0.5s", 3_600_500],
    ["2w", 1_209_600_000],
    ["1M", undefined],
    ["1h30", undefined],
    ["1m1h", undefined],
    ["1s1s", undefined],
    ["1e3", undefined],
    ["", undefined],
    ["ms", undefined],
    ["Infinity", undefined],
    ["9".repeat(30), undefined],
  ];
  for (const [text, ms] of golden) expect([text, parseDuration(text)]).toEqual([text, ms]);
});

test("sizes are numbers of bytes, or numbers with a unit", () => {
  const golden: [string, number | undefined][] = [
    ["65536", 65_536],
    ["64KiB", 65_536],
    ["8MiB", 8 * 1024 ** 2],
    ["0.5GiB", 512 * 1024 ** 2],
    ["10B", 10],
    ["8GB", 8e9],
    ["8.2 gb", 8.2e9],
    ["8Gi", 8 * 1024 ** 3],
    ["8mib", 8 * 1024 ** 2],
    ["1TiB", 1024 ** 4],
    ["8G", undefined],
    ["0.3KiB", undefined],
    ["-1", undefined],
  ];
  for (const [text, bytes] of golden) expect([text, parseSize(text)]).toEqual([text, bytes]);
});

test("a formatted duration or size is read back as the same number", () => {
  for (const value of [
    0,
    1,
    50,
    999,
    1000,
    1024,
    1500,
    60_000,
    65_536,
    90_000,
    3_600_000,
    8 * 1024 ** 2,
    2 ** 40,
  ]) {
    expect(parseDuration(formatDuration(value))).toBe(value);
    expect(parseSize(formatSize(value))).toBe(value);
  }
  expect([formatDuration(5000), formatDuration(1500), formatSize(65_536), formatSize(0)]).toEqual([
    "5s",
    "1500ms",
    "64KiB",
    "0B",
  ]);
});

test("a misspelt word finds the similar known word, and any other word finds none", () => {
  const words = ["get", "put", "delete", "status", "server", "version"];
  const golden: [string, string | undefined][] = [
    ["gte", "get"],
    ["pu", "put"],
    ["detele", "delete"],
    ["stat", "status"],
    ["Server", "server"],
    ["servr", "server"],
    ["remove", undefined],
    ["x", undefined],
    ["", undefined],
  ];
  for (const [word, meant] of golden) expect([word, suggest(word, words)]).toEqual([word, meant]);
});
