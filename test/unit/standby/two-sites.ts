/** Two sites that name each other, as values. Their role records change by the real rules, and pass through the real codec. */

import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import type { ForcePurpose } from "../../../src/lib/standby-status.ts";
import { asDetached, asForcedPrimary, asPrimary, withoutAttempt } from "../../../src/standby/host.ts";
import { judgePrimary, type PrimaryVerdict } from "../../../src/standby/primary-verdict.ts";
import { assertRoleChange } from "../../../src/standby/role-invariants.ts";
import { SourceError, type SourceState } from "../../../src/standby/source.ts";
import {
  decodeRoleRecord,
  encodeRoleRecord,
  isSelfFenced,
  plainPrimary,
  type RoleRecord,
} from "../../../src/wire/standby/role-record.ts";
import { withoutMark } from "../../support/state/unmarked-promotion.ts";

export type Side = 0 | 1;

export interface Site {
  readonly clusterId: string;
  readonly record: RoleRecord;
  readonly hasQuorum: boolean;
  readonly isStarting: boolean;
  /** Whether the other site refuses this site's login. */
  readonly isRefused: boolean;
  /** Whether an operator has promoted or detached this site since the last promotion of the other one. */
  readonly isChosen: boolean;
  /** What the operator has said at the last forced promotion of this site. */
  readonly purpose?: ForcePurpose | undefined;
}

export interface Pair {
  readonly sites: readonly [Site, Site];
  readonly isCut: boolean;
}

export const sides: readonly Side[] = [0, 1];
export const refusal = new SourceError("halted", "The login is refused");
const silence = new SourceError("unreachable", "It is silent");
const host = { replica: { machine: { revision: 1 }, time: { wallMs: 1 } } };
const addressOf = (side: Side): string => (side === 0 ? "east" : "west");
const otherOf = (side: Side): Side => (1 - side) as Side;
const nameOf = ({ sites }: Pair, side: Side) =>
  ({ kind: "kvraft", clusterId: sites[side].clusterId, address: addressOf(side) }) as const;

function withSite(pair: Pair, side: Side, fields: Partial<Site>): Pair {
  return { ...pair, sites: pair.sites.with(side, { ...pair.sites[side], ...fields }) as [Site, Site] };
}

function withRole(pair: Pair, side: Side, fields: Partial<RoleRecord> | undefined, isForced = false): Pair {
  const before = pair.sites[side].record;
  const after = { ...before, ...fields };
  if (Bun.deepEquals(before, after)) return pair;
  if (after.role !== before.role) after.epoch = before.epoch + 1;
  assertRoleChange(before, after, isForced);
  const writer = new ByteWriter();
  encodeRoleRecord(writer, after);
  return withSite(pair, side, { record: decodeRoleRecord(new ByteReader(writer.view())) });
}

/** What `side` finds at the other site. */
export function foundBy(pair: Pair, side: Side): SourceState | SourceError {
  const { clusterId, record, hasQuorum } = pair.sites[otherOf(side)];
  if (pair.isCut || !hasQuorum) return silence;
  if (pair.sites[side].isRefused) return refusal;
  const { role, other, attempt } = record;
  const promotedBy = role === "fenced" ? undefined : attempt;
  return { clusterId, role, other, record, promotedBy, fences: [], mark: 0 };
}

/** Returns the source of `side`, if that site is a standby and reaches it. */
function sourceOf(pair: Pair, side: Side): SourceState | undefined {
  const [{ record, hasQuorum }, found] = [pair.sites[side], foundBy(pair, side)];
  if (!hasQuorum || record.role !== "following" || found instanceof SourceError) return undefined;
  return found.clusterId === record.other.clusterId ? found : undefined;
}

export function verdictAt(pair: Pair, side: Side): PrimaryVerdict {
  const settings = { of: addressOf(otherOf(side)) };
  return judgePrimary({ ...pair.sites[side], settings, found: foundBy(pair, side) });
}

function chosen(pair: Pair, side: Side, purpose: ForcePurpose | undefined): Pair {
  return withSite(withSite(pair, side, { isChosen: true, isStarting: false, purpose }), otherOf(side), {
    isChosen: false,
  });
}

/** One step of the leader of `side`, whose probe was answered in the state `seen`. */
export function lead(pair: Pair, side: Side, seen: Pair = pair): Pair {
  const { record, hasQuorum } = pair.sites[side];
  const found = foundBy(seen, side);
  if (!hasQuorum) return pair;
  if (record.role === "primary") {
    const next = withRole(pair, side, verdictAt(seen, side).fields);
    return found instanceof SourceError ? next : withSite(next, side, { isStarting: false });
  }
  if (found instanceof SourceError || record.attempt === undefined) return pair;
  if (record.role === "following")
    return found.role === "fenced" && found.record.attempt === record.attempt
      ? chosen(withRole(pair, side, asPrimary(host, record, false)), side, undefined)
      : pair;
  if (isSelfFenced(record) || found.role !== "primary" || found.promotedBy !== record.attempt) return pair;
  return withRole(pair, side, { role: "following", promotion: undefined, ...withoutAttempt(record) });
}

/** Lets a minute pass, in which both leaders do all that they can. */
export function settle(pair: Pair): Pair {
  const led = [...sides, ...sides].reduce((now, side) => lead(now, side), pair);
  return sides.reduce((now, side) => withSite(now, side, { isStarting: false }), led);
}

function fenceSource(pair: Pair, side: Side): Pair | undefined {
  const { record, clusterId } = pair.sites[side];
  if (sourceOf(pair, side)?.role !== "primary") return undefined;
  // The source has withdrawn the fence of the last attempt, so the standby gives that attempt up.
  if (record.attempt !== undefined)
    return fenceSource(withRole(pair, side, { epoch: record.epoch + 1, ...withoutAttempt(record) }), side);
  const attempt = `a${record.epoch.toString(16).padStart(3, "0")}${clusterId.slice(4)}`;
  const fence = { role: "fenced", other: nameOf(pair, side), attempt, trouble: undefined } as const;
  const fenced = withRole(withRole(pair, side, { attempt }), otherOf(side), fence);
  return withSite(fenced, otherOf(side), { isChosen: false, isStarting: false });
}

function seed(pair: Pair, side: Side): Pair | undefined {
  const found = foundBy(pair, side);
  if (found instanceof SourceError || found.role !== "primary") return undefined;
  const clusterId = (Number.parseInt(pair.sites[side].clusterId, 16) + 2).toString(16).padStart(16, "0");
  const record = { ...plainPrimary, role: "following", other: nameOf(pair, otherOf(side)) } as const;
  return withSite(pair, side, { clusterId, record, hasQuorum: true, isStarting: false, isChosen: false });
}

function force(pair: Pair, side: Side, purpose: ForcePurpose | undefined): Pair | undefined {
  const [{ record, hasQuorum }, found] = [pair.sites[side], foundBy(pair, side)];
  const isNeedless =
    record.role === "fenced"
      ? !(found instanceof SourceError) && found.promotedBy === record.attempt
      : sourceOf(pair, side)?.role === "primary";
  if (!hasQuorum || record.role === "primary" || isNeedless) return undefined;
  const fields = asForcedPrimary(host, record, purpose ?? "failover");
  return chosen(withRole(pair, side, purpose ? fields : withoutMark(fields), true), side, purpose);
}

/** What can happen at one site. A step returns undefined if it is refused or impossible. */
const siteSteps: Record<string, (pair: Pair, side: Side, site: Site) => Pair | undefined> = {
  // A forced promotion that a release before 0.16.0 has stored.
  force: (pair, side) => force(pair, side, undefined),
  failover: (pair, side) => force(pair, side, "failover"),
  drill: (pair, side) => force(pair, side, "drill"),
  switchover(pair, side) {
    const fenced = fenceSource(pair, side);
    return fenced && lead(fenced, side);
  },
  "cut switchover"(pair, side) {
    const fenced = fenceSource(pair, side);
    return fenced && { ...fenced, isCut: true };
  },
  detach: (pair, side, { record, hasQuorum }) =>
    hasQuorum && record.role === "primary"
      ? withSite(withRole(pair, side, asDetached(record, true)), side, { isChosen: true })
      : undefined,
  seed,
  restart: (pair, side, { record }) =>
    withSite(pair, side, { hasQuorum: true, isStarting: record.role === "primary" }),
  // A lost quorum comes back by "restart": both count as a start.
  "lost quorum": (pair, side) => withSite(pair, side, { hasQuorum: false, isStarting: false }),
  login: (pair, side, { isRefused }) => withSite(pair, side, { isRefused: !isRefused }),
};

/** All steps by their names. "link" cuts or heals the link, and "login" breaks or repairs a site's login. */
export const steps: Record<string, (pair: Pair) => Pair | undefined> = {
  link: (pair) => ({ ...pair, isCut: !pair.isCut }),
  ...Object.fromEntries(
    sides.flatMap((side) =>
      Object.entries(siteSteps).map(([name, step]) => [
        `${name} ${addressOf(side)}`,
        (pair: Pair) => step(pair, side, pair.sites[side]),
      ]),
    ),
  ),
};

const firstSite = (clusterId: string): Site => ({
  ...{ clusterId: clusterId.padStart(16, "0"), record: plainPrimary },
  ...{ hasQuorum: true, isStarting: false, isRefused: false, isChosen: false },
});

/** The primary is east, and west follows it. */
export const beginning: Pair = seed({ sites: [firstSite("c0"), firstSite("c1")], isCut: false }, 1);
