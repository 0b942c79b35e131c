// Goal: in every short story of two sites, the right primary stays, and a second one is never hidden.
import { expect, test } from "bun:test";
import { judge } from "../../../src/api/conditions.ts";
import { SourceError } from "../../../src/standby/source.ts";
import { isDetachedPrimary, isSelfFenced } from "../../../src/wire/standby/role-record.ts";
import {
  beginning,
  foundBy,
  lead,
  type Pair,
  refusal,
  settle,
  sides,
  steps,
  verdictAt,
} from "./two-sites.ts";

const stepsMax = 6;

/** What the leaders may do before the next step: nothing, a probe at one site or at both at once, or a minute's work. */
const timings: Record<string, (pair: Pair) => Pair> = {
  "": (pair) => pair,
  " (east probes)": (pair) => lead(pair, 0),
  " (west probes)": (pair) => lead(pair, 1),
  " (both probe)": (pair) => lead(lead(pair, 0), 1, pair),
  " (a minute)": settle,
};

function isNew(known: Set<bigint>, pair: Pair): boolean {
  return known.size < known.add(BigInt(Bun.hash(JSON.stringify(pair)))).size;
}

function* faultsOfChange(before: Pair, after: Pair): Generator<string> {
  if (after.sites.every(({ record }) => record.role === "fenced")) yield "both sites are fenced";
  for (const side of sides) {
    const { record, isChosen, isStarting } = before.sites[side];
    if (isSelfFenced(record) || !isSelfFenced(after.sites[side].record)) continue;
    if (isChosen) yield "a site that an operator has chosen fences itself";
    const { purpose } = before.sites[1 - side];
    if (purpose === "drill") yield "a drill stops the other site";
    if (!isStarting && purpose !== "failover")
      yield "a site that has kept serving fences itself without a failover";
  }
}

function* faultsAtRest(pair: Pair): Generator<string> {
  const primaries = sides.filter(
    (side) => pair.sites[side].hasQuorum && pair.sites[side].record.role === "primary",
  );
  for (const side of primaries) {
    const [{ record }, found] = [pair.sites[side], foundBy(pair, side)];
    const conditions = judge({
      found: { StandbyWarning: verdictAt(pair, side).warning },
      knowsLeader: true,
      standby: record,
    });
    const isHealthy = conditions.every(({ severity }) => severity === "warning");
    const told = conditions.map(({ message }) => message).join("\n");
    const isSilent = found instanceof SourceError && found !== refusal;
    if (primaries.length === 2 && !pair.isCut && isHealthy) yield "one of two primaries is healthy";
    if (!isSilent && /remove/i.test(told)) yield "an advice removes the setting";
    if (found === refusal && !told.includes(refusal.message)) yield "a refused login is not named";
    if (found === refusal && isHealthy) yield "a primary whose login is refused is healthy";
    if (found !== refusal && isDetachedPrimary(record) && !told.includes("detach"))
      yield "a detach is not named";
    if (!(found instanceof SourceError) && found.other?.clusterId === pair.sites[side].clusterId)
      if (found.role === "following" && (told !== "" || isDetachedPrimary(record)))
        yield "a sound pair is not protected";
  }
}

test(`no story of up to ${stepsMax} steps fences the wrong site, or hides a split brain`, () => {
  // Stories that lead to the same state have the same futures, so only the first is continued.
  const [seen, continued] = [new Set<bigint>(), new Set<bigint>()];
  const faults = new Map<string, string>();
  const endings = new Set<string>();
  let stories: [string, Pair][] = [["", beginning]];
  for (let length = 1; length <= stepsMax; length++) {
    const longer: typeof stories = [];
    for (const [story, pair] of stories)
      for (const [name, step] of Object.entries(steps)) {
        const stepped = step(pair);
        if (stepped === undefined || !isNew(seen, stepped)) continue;
        for (const [timing, pass] of Object.entries(timings)) {
          const [after, told] = [pass(stepped), `${story}${name}${timing}; `];
          for (const fault of [
            ...faultsOfChange(stepped, after),
            ...(pass === settle ? faultsAtRest(after) : []),
          ])
            if (!faults.has(fault)) faults.set(fault, told);
          endings.add(
            after.sites.map(({ record }) => (isSelfFenced(record) ? "self-fenced" : record.role)).join(),
          );
          if (length < stepsMax && isNew(continued, after)) longer.push([told, after]);
        }
      }
    stories = longer;
  }
  expect(Object.fromEntries(faults)).toEqual({});
  expect([...endings]).toEqual(
    expect.arrayContaining([
      "self-fenced,primary",
      "primary,self-fenced",
      "primary,primary",
      "following,primary",
    ]),
  );
});

const failover = "lost quorum east, force west";
const drill = "link, force west";

test.each([
  ["link, failover west, link", "fenced,primary"],
  ["link, failover west, link, link, failover east, link", "primary,fenced"],
  ["link, failover west, link, failover east, failover west", "fenced,primary"],
  ["link, failover west, link, drill east, restart west", "primary,primary"],
  ["link, failover west, detach west, link", "primary,primary"],
  ["link, failover west, detach east, link", "primary,primary"],
  ["switchover west, link, failover east, link", "primary,fenced"],
  ["cut switchover west, failover west, failover east, link", "primary,primary"],
  ["link, drill west, link, restart east", "primary,primary"],
  ["lost quorum east, drill west, restart east", "primary,primary"],
  ["link, drill west, link, seed west, link, failover west, link", "fenced,primary"],
  [`${failover}, restart east`, "fenced,primary"],
  [`${failover}, detach west, restart east`, "primary,primary"],
  [`${failover}, login east, restart east`, "primary,primary"],
  [`${failover}, login east, restart east, lost quorum east, login east, restart east`, "fenced,primary"],
  [`${failover}, restart east, lost quorum west, force east, restart west`, "primary,fenced"],
  [`${drill}, link`, "primary,primary"],
  [`${drill}, link, restart east`, "primary,primary"],
  [
    `${drill}, link, lost quorum west, detach east, lost quorum east, restart west, restart east`,
    "primary,primary",
  ],
  [`${drill}, detach east, lost quorum east, link, restart east`, "primary,primary"],
  [`${drill}, detach east, link, seed west, ${failover}, restart east`, "fenced,primary"],
  [`detach east, ${failover}, restart east`, "fenced,primary"],
  ["switchover west, lost quorum west, force east, restart west", "primary,fenced"],
  ["cut switchover west, force west, force east, lost quorum west, link, restart west", "primary,primary"],
])("after %s, the roles are %s", (story, roles) => {
  const { sites } = story.split(", ").reduce((pair, name) => settle(steps[name](pair)), beginning);
  expect(sites.map(({ record }) => record.role).join()).toBe(roles);
});
