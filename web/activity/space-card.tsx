import { useEffect, useRef, useState } from "preact/hooks";
import { hexKey, request, unreadable } from "../api.ts";
import { keyIn, withVisibleEnds } from "../byte-text.ts";
import { Button } from "../parts/controls.tsx";
import { Card, emptyKey, Facts, KeyLink, Problem, Table } from "../parts/layout.tsx";
import { linkTo } from "../parts/route.ts";
import { useLoad } from "../parts/use-load.ts";
import { count, size } from "../quantities.ts";
import { foldersOf, lastFolderOf } from "../separators.ts";
import { type Space, type Tile, Treemap, totalOf } from "./treemap.tsx";

interface Usage extends Space {
  readonly prefixes: readonly Space[];
  readonly otherPrefixes: readonly Space[];
  readonly largestKeys: readonly Space[];
  readonly diskBytes: number;
}

/** A smaller tile could not be seen or hit. */
const tileShareMin = 0.002;
const rowsMax = 6;

const spaceLink = (prefix: string) => linkTo("activity", { prefix: prefix || undefined });

/** Measuring visits every key, so it repeats only when the user asks, and ends when the user leaves. */
export function SpaceCard({ prefix }: { prefix: string }) {
  const [round, setRound] = useState(0);
  const running = useRef<AbortController>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const { data, error } = useLoad(async () => {
    running.current?.abort();
    running.current = new AbortController();
    const response = await request("GET", "usage", {
      query: { prefix: hexKey(prefix), encoding: "hex" },
      signal: running.current.signal,
    });
    const usage: Usage = await response.json().catch(unreadable);
    const prefixes = [...usage.prefixes, ...usage.otherPrefixes].sort((a, b) => totalOf(b) - totalOf(a));
    return { prefix, round, usage: { ...usage, prefixes } };
  }, [prefix, round]);
  const isBusy = !error && (data?.prefix !== prefix || data.round !== round);
  const shown = data?.prefix ?? prefix;
  // A separator at the very start ends no folder here.
  const crumbs = [...new Set([...foldersOf(shown).filter(({ length }) => length > 1), shown])].filter(
    Boolean,
  );
  const actions = (
    <>
      <a href={linkTo("keys", { prefix: shown || undefined })}>Show these keys</a>
      <Button aria-busy={isBusy} onClick={() => setRound(round + 1)}>
        {isBusy ? "Measuring…" : "Measure again"}
      </Button>
    </>
  );
  return (
    <Card title="Space" actions={actions}>
      <div class="crumbs code">
        <a href={spaceLink("")}>All keys</a>
        {crumbs.map((crumb, at) => (
          <a key={crumb} href={spaceLink(crumb)}>
            {crumb.slice(crumbs[at - 1]?.length)}
          </a>
        ))}
      </div>
      <Problem error={error} />
      {data && !error && <Measured {...data} />}
    </Card>
  );
}

function Measured({ prefix, usage }: { prefix: string; usage: Usage }) {
  if (totalOf(usage) === 0) return <p class="empty">No key that you may read takes space here.</p>;
  const sizes = {
    Live: (row: Space) => size(row.liveBytes),
    History: (row: Space) => size(row.historyBytes),
  };
  const prefixOf = (row: Space) => keyIn(row, "prefix");
  return (
    <>
      <Treemap tiles={tilesOf(prefix, usage)} />
      <Facts
        of={{
          Keys: count(usage.keys),
          Live: size(usage.liveBytes),
          "History (hatched)": size(usage.historyBytes),
          "All files of the server": size(usage.diskBytes),
        }}
      />
      <div class="pair">
        {usage.prefixes.length > 0 && (
          <Table
            rows={usage.prefixes.slice(0, rowsMax)}
            idOf={prefixOf}
            columns={{
              "Largest prefixes": (row) => (
                <a class="code" href={spaceLink(prefixOf(row))}>
                  {prefixOf(row)}
                </a>
              ),
              Keys: (row) => count(row.keys),
              ...sizes,
            }}
            empty=""
          />
        )}
        <Table
          rows={usage.largestKeys.slice(0, rowsMax)}
          idOf={keyIn}
          columns={{ "Largest keys": (row) => <KeyLink name={keyIn(row)} />, ...sizes }}
          empty=""
        />
      </div>
    </>
  );
}

function tilesOf(prefix: string, usage: Usage): Tile[] {
  const folders = usage.prefixes.map((row): Tile => {
    const name = keyIn(row, "prefix");
    return {
      ...row,
      kind: "folder",
      label: withVisibleEnds(name.slice(prefix.length)),
      href: spaceLink(name),
    };
  });
  const keys = usage.largestKeys.flatMap((row): Tile[] => {
    const key = keyIn(row);
    if (lastFolderOf(key).length > Math.max(1, prefix.length)) return [];
    return [
      {
        ...row,
        kind: "key",
        label: withVisibleEnds(key.slice(prefix.length)) || key || emptyKey,
        href: linkTo("keys", { key }),
      },
    ];
  });
  const tiles = [...folders, ...keys]
    .filter((tile) => totalOf(tile) > tileShareMin * totalOf(usage))
    .sort((a, b) => totalOf(b) - totalOf(a));
  const left = (field: keyof Space) => tiles.reduce((rest, tile) => rest - tile[field], usage[field]);
  const rest: Tile = {
    kind: "rest",
    label: "other keys",
    href: linkTo("keys", { prefix: prefix || undefined }),
    keys: left("keys"),
    liveBytes: left("liveBytes"),
    historyBytes: left("historyBytes"),
  };
  return totalOf(rest) > 0 ? [...tiles, rest] : tiles;
}
