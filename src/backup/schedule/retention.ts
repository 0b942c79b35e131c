/** Decides which chains go. */
import type { Chain } from "../chain/chains.ts";
import type { FileHeads } from "../file-heads.ts";

export interface RetentionRule {
  readonly keep: number;
  readonly everyMs: number;
  /** The full backup of the chain that is being written. */
  readonly current: string | undefined;
  readonly damaged: readonly string[];
  /** The lease time just before the last full backup, and the time that has passed since. */
  readonly leaseMs: number;
  readonly wallMs: number;
}

export interface ExpiredChains {
  readonly chains: readonly Chain[];
  /** How long it takes until the window lets another chain go. */
  readonly waitMs?: number;
}

/**
 * A chain goes when `keep` sound ones are newer, and its successor is older than the window of `keep` - 1 times `every`.
 * `chains` are those of one incarnation that have a full backup, the oldest first.
 */
export async function planRetention(
  chains: readonly Chain[],
  rule: RetentionRule,
  heads: Pick<FileHeads, "read">,
): Promise<ExpiredChains> {
  const isSound = ({ name, stranded }: Chain) => stranded === undefined && !rule.damaged.includes(name!);
  let newer = chains.filter(isSound);
  const going: Chain[] = [];
  for (const chain of chains) {
    if (newer[0] === chain) newer = newer.slice(1);
    if (newer.length < rule.keep) break;
    // Until a new chain has its first increment, the one before it has the last changes.
    if (chain.name === rule.current || newer.every(({ reach }) => reach.revision < chain.reach.revision))
      continue;
    const ageMs = await ageOfSuccessor(chain, newer, rule, heads);
    if (ageMs === undefined) continue;
    const waitMs = (rule.keep - 1) * rule.everyMs - ageMs;
    if (waitMs > 0) return { chains: going, waitMs };
    going.push(chain);
  }
  return { chains: going };
}

/** The age goes by the lease time, which no wrong clock can advance. It does not count the time without a leader. */
async function ageOfSuccessor(
  chain: Chain,
  newer: readonly Chain[],
  { leaseMs, wallMs }: RetentionRule,
  heads: Pick<FileHeads, "read">,
): Promise<number | undefined> {
  const own = await heads.read(chain.name!);
  for (const { name, full } of newer) {
    const head = await heads.read(name!);
    if (head.errorKind === "missing" || head.errorKind === "damaged") continue;
    // At one revision, a wrong clock puts the names out of order.
    if (head.errorKind === undefined && own.errorKind === undefined && head.index < own.index) continue;
    // Only the commit of a writer makes the lease time of an idle cluster's backup recent.
    if (head.errorKind === undefined && head.writer !== undefined) return Math.max(0, leaseMs - head.clockMs);
    if (full.timeMs <= wallMs) return wallMs - full.timeMs;
  }
  return undefined;
}
