/** Summarizes the rounds of the store's benchmark: medians, comparisons, and whether the goals are met. */
import type { ClassicLevelFigures } from "./classic-level.ts";
import type { Stops } from "./heartbeat.ts";
import type { HistoryFigures } from "./history.ts";
import type { KvraftFigures } from "./kvraft.ts";
import type { MapFigures } from "./map.ts";
import type { OpenFigures } from "./open.ts";
import type { ProcessorTime } from "./processor.ts";
import type { SqliteFigures } from "./sqlite.ts";

export interface Round {
  readonly map: MapFigures;
  readonly kvraft: KvraftFigures;
  readonly peakBytes: number;
  /** The pauses of an idle process, while kvraft loaded keys and while it merged. */
  readonly idleLoadStops: Stops;
  readonly idleMergeStops: Stops;
  readonly open: OpenFigures;
  /** The same puts without history, and with a history of half of the keys. */
  readonly present: HistoryFigures;
  readonly history: HistoryFigures;
  readonly classicLevel: ClassicLevelFigures;
  readonly sqlite: SqliteFigures | undefined;
}

export interface Row {
  readonly what: string;
  readonly value: number | undefined;
  readonly unit: string;
  readonly beside: string;
  readonly ratio?: number | undefined;
}

const mebibyte = 1024 * 1024;
const cacheBytes = 8 * mebibyte;

export function rowsOf(rounds: readonly Round[], keys: number, memtableBytesMax: number): Row[] {
  const mid = (pick: (round: Round) => number | undefined) =>
    median(rounds.map(pick).filter((value) => value !== undefined));
  const kvraft = (pick: (figures: KvraftFigures) => number) => mid((round) => pick(round.kvraft))!;
  const live = rounds[0]!.kvraft.liveBytes;
  return [
    ...putRows(rounds, keys, mid, kvraft),
    ...stopRows(mid, kvraft),
    rowOf("space at rest after overwriting all", kvraft((f) => f.restedBytes) / live, "x live", {
      beside: `loaded ${(kvraft((f) => f.loadedBytes) / live).toFixed(2)}, overwritten ${(kvraft((f) => f.overwrittenBytes) / live).toFixed(2)}`,
    }),
    rowOf("space, peak while merging", mid((round) => round.peakBytes)! / live, "x live"),
    ...readRows("after the load", mid, (f) => f.loaded),
    ...readRows("at rest", mid, (f) => f.rested),
    rowOf(
      "get, a hit in the memtable",
      kvraft((f) => f.memtableHitUs),
      "us",
    ),
    rowOf("open", mid((round) => round.open.openMs)!, "ms", {
      beside: `${mid((round) => round.open.files)} files`,
    }),
    memoryRow(kvraft, memtableBytesMax),
    ...historyRows(mid),
  ];
}

type Mid = (pick: (round: Round) => number | undefined) => number | undefined;
type Kvraft = (pick: (figures: KvraftFigures) => number) => number;

function historyRows(mid: Mid): Row[] {
  const ratio = (pick: (figures: HistoryFigures) => number) =>
    mid((round) => pick(round.history) / pick(round.present))!;
  const space = mid(({ history }) => history.restedBytes / (history.liveBytes + history.keptBytes))!;
  return [
    rowOf(
      "history: CPU time of a put",
      ratio((f) => f.mainUs),
      "x without",
      {
        beside: `with flushes and merges ${ratio((f) => f.allUs).toFixed(2)}`,
      },
    ),
    rowOf("history: space at rest", space, "x live and kept"),
  ];
}

function putRows(rounds: readonly Round[], keys: number, mid: Mid, kvraft: Kvraft): Row[] {
  const putUs = kvraft((f) => f.load.putUs);
  const mapUs = mid((round) => round.map.putUs)!;
  const sustainedUs = kvraft((f) => f.load.sustainedUs);
  const sqlite = rounds.find((round) => round.sqlite !== undefined)?.sqlite;
  const sqliteUs = mid((round) => round.sqlite?.sustainedUs);
  const levelUs = mid((round) => round.classicLevel.sustainedUs);
  const last = sqlite !== undefined && sqlite.preloaded > 0 ? `, its last ${count(sqlite.puts)}` : "";
  return [
    rowOf("put, more than into a Map", putUs - mapUs, "us", {
      beside: `put ${putUs.toFixed(2)} (median batch ${kvraft((f) => f.load.medianPutUs).toFixed(2)}), Map ${mapUs.toFixed(2)} (${mid((round) => round.map.medianPutUs)!.toFixed(2)})`,
    }),
    ratioRow("puts until all is durable", sustainedUs, sqliteUs, `bun:sqlite${last}`),
    ratioRow("  the same", sustainedUs, levelUs, "classic-level"),
    processorRow(keys, mid, kvraft),
    {
      what: "  the same, overwriting",
      value: kvraft((f) => f.overwrite.sustainedUs),
      unit: "us",
      beside: `put ${kvraft((f) => f.overwrite.putUs).toFixed(2)}, waited ${kvraft((f) => f.overwrite.waitedMs / 1000).toFixed(1)} s for the worker (load: ${kvraft((f) => f.load.waitedMs / 1000).toFixed(1)} s)`,
    },
  ];
}

/** The cost of a put, with all flushes and merges that run during the puts. */
function processorRow(keys: number, mid: Mid, kvraft: Kvraft): Row {
  const us = (name: keyof ProcessorTime) => kvraft((f) => f.load.processor[name] * 1000) / keys;
  const others = [
    ["classic-level", mid(({ classicLevel }) => ((classicLevel.processor?.allMs ?? NaN) * 1000) / keys)],
    ["bun:sqlite", mid(({ sqlite }) => sqlite && (sqlite.processor.allMs * 1000) / sqlite.puts)],
  ] as const;
  const beside = others.flatMap(([name, value]) => (value ? [`${name} ${value.toFixed(1)}`] : []));
  const main = `main thread ${us("mainMs").toFixed(1)}, which waited ${us("mainWaitedMs").toFixed(1)} for a core`;
  return {
    what: "  CPU time of a put",
    value: us("allMs"),
    unit: "us",
    beside: [main, ...beside].join(", "),
  };
}

function stopRows(mid: Mid, kvraft: Kvraft): Row[] {
  const row = (what: string, stops: (f: KvraftFigures) => Stops, idle: (round: Round) => Stops): Row => {
    const idleMs = mid((round) => idle(round).longestMs)!;
    const longestMs = kvraft((f) => stops(f).longestMs);
    const beside =
      `99.9 % ${kvraft((f) => stops(f).p999Ms).toFixed(1)}; idle process ${idleMs.toFixed(1)}, ` +
      `99.9 % ${mid((round) => idle(round).p999Ms)!.toFixed(1)}`;
    const found = rowOf(what, longestMs, "ms", { beside });
    // If an idle process has longer pauses than this, the machine causes them, and the figure says nothing.
    if (longestMs <= 10 || idleMs <= 10) return found;
    return { ...found, beside: `the machine is too busy to tell: ${beside}` };
  };
  return [
    row(
      "longest stop, load",
      (f) => f.load.stops,
      (round) => round.idleLoadStops,
    ),
    row(
      "longest stop, merges",
      (f) => f.mergeStops,
      (round) => round.idleMergeStops,
    ),
  ];
}

function readRows(when: string, mid: Mid, pick: (figures: KvraftFigures) => KvraftFigures["loaded"]): Row[] {
  const of = (name: keyof KvraftFigures["loaded"]) => mid((round) => pick(round.kvraft)[name])!;
  const others = [
    ["classic-level", mid((round) => round.classicLevel.getUs)] as const,
    ["bun:sqlite", mid((round) => round.sqlite?.getUs)] as const,
  ].flatMap(([name, us]) => (us === undefined ? [] : [`${name} ${us.toFixed(1)}`]));
  const scanPerSecond = of("scanPerSecond");
  return [
    rowOf(`get, ${when}, ${of("runs")} runs`, of("getUs"), "us", { beside: others.join(", ") }),
    rowOf(`get, ${when}, a miss`, of("missUs"), "us"),
    {
      what: `scan, ${when}`,
      value: scanPerSecond,
      unit: "pairs/s",
      beside: "",
    },
  ];
}

function memoryRow(kvraft: Kvraft, memtableBytesMax: number): Row {
  const resident = kvraft((f) => f.residentBytes);
  const grown = kvraft((f) => f.rssPeakBytes - f.rssBeforeBytes);
  return rowOf("memory, peak of the load", grown / 1e6, "MB", {
    beside: `memtables of ${memtableBytesMax / mebibyte} MiB, cache ${cacheBytes / mebibyte} MiB, filters and indexes ${(resident / 1e6).toFixed(1)} MB`,
  });
}

function rowOf(what: string, value: number, unit: string, more: { beside?: string } = {}): Row {
  return { what, value, unit, beside: more.beside ?? "" };
}

function ratioRow(what: string, us: number, otherUs: number | undefined, other: string): Row {
  if (otherUs === undefined) return { what, value: us, unit: "us", beside: `${other} was not measured` };
  const ratio = otherUs / us;
  const beside = `${other} ${otherUs.toFixed(2)}`;
  return { what, value: us, unit: "us", beside, ratio };
}

export function printRows(rows: readonly Row[]): void {
  const widths = [36, 10, 8, 6];
  const line = (cells: readonly string[]) =>
    cells
      .map((cell, at) =>
        at === 0 || at === 2 || at > 3 ? cell.padEnd(widths[at] ?? 0) : cell.padStart(widths[at]!),
      )
      .join("  ")
      .trimEnd();
  console.log(line(["what", "kvraft", "", "ratio", "beside it"]));
  for (const { what, value, unit, ratio, beside } of rows)
    console.log(
      line([what, value === undefined ? "-" : figure(value), unit, ratio?.toFixed(1) ?? "", beside]),
    );
}

function figure(value: number): string {
  return Math.abs(value) >= 1000 ? count(Math.round(value)) : value.toFixed(2);
}

export function count(value: number): string {
  return value.toLocaleString("en");
}

export function median(values: readonly number[]): number | undefined {
  return [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)];
}
