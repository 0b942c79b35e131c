/** Retention: decides which chains to remove. */
import type { Chain } from "../chain/chains.ts";
import type { FileHeads } from "../file-heads.ts";

export interface RetentionRule {
  readonly keep: number;
  readonly everyMs: number;
  /** The full backup of the chain that is being written. */
  readonly current: string | undefined;
  readonly damaged: readonly string[];
  /** The lease time just before the last full backup, plus the time that has passed since. */
  readonly leaseMs: number;
  readonly wallMs: number;
}

export interface ExpiredChains {
  readonly chains: readonly Chain[];
  /** The time until the next chain leaves the retention window. */
  readonly waitMs?: number;
}

/**
 * Returns the chains to remove. A chain is removed when `keep` valid chains are newer, and its successor is older than the
 * retention window of (`keep` - 1) * `every`. `chains` are the chains of one incarnation that have a full backup, oldest
 * first.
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
    // Until a new chain has its first incremental backup, only the previous chain has the latest changes.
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

/**
 * Returns the age of the full backup that follows `chain`. The age is measured in lease time, which a wrong clock cannot
 * advance, and which omits the time without a leader.
 */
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
    // Skip a backup that is really older: at the same revision, a wrong clock can put the names out of order.
    if (head.errorKind === undefined && own.errorKind === undefined && head.index < own.index) continue;
    // Trust the lease time only with a writer id: in an idle cluster, only the id's commit brings that time up to date.
    if (head.errorKind === undefined && head.writer !== undefined) return Math.max(0, leaseMs - head.clockMs);
    if (full.timeMs <= wallMs) return wallMs - full.timeMs;
  }
  return undefined;
}
