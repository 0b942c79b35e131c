/** Decides which part of a member is slow, and says it in words. Servers and clients use the same rules. */

const delayNames = ["syncMs", "roundTripMs", "loopDelayMs"] as const;
export type DelayName = (typeof delayNames)[number];
export type Delays = { readonly [Name in DelayName]?: number };

/** A shorter delay harms no cluster, however fast the other members are. */
const slowMsMin = 100;
/** A slow part stands out if it needs this many times as long as that of the others. */
const outlierFactor = 5;
/** A delay of this many ms is reported even if all members have it. Long round trips may just be the members' distance. */
const alwaysNamedMs = { syncMs: 250, roundTripMs: Number.POSITIVE_INFINITY, loopDelayMs: 250 };

/** Returns the delays of one member that are long in themselves. */
export function longDelaysOf(delays: Delays): DelayName[] {
  // A late event loop also sees the end of a sync or of a ping late, which is no fault of the disk or the network.
  const explainedMs = 2 * (delays.loopDelayMs ?? 0);
  return delayNames.filter(
    (name) => (delays[name] ?? 0) - (name === "loopDelayMs" ? 0 : explainedMs) >= slowMsMin,
  );
}

export function delaySentence(name: DelayName, ms: number): string {
  if (name === "syncMs") return `the disk needs ${ms} ms for a sync`;
  if (name === "roundTripMs") return `the network needs ${ms} ms for a round trip`;
  return `the event loop is late by ${ms} ms`;
}

/** Compares the members, and gives `findings` to those with a slow part. */
export function withFindings<Node extends Delays & { readonly findings?: readonly string[] }>(
  nodes: readonly Node[],
): Node[] {
  return nodes.map((node) => {
    const findings = longDelaysOf(node).flatMap((name) => {
      const ms = node[name]!;
      const others = nodes.flatMap((other) => (other === node ? [] : (other[name] ?? [])));
      const fast = others.filter((otherMs) => otherMs * outlierFactor <= ms);
      const sentence = delaySentence(name, ms);
      if (fast.length === 0) return ms >= alwaysNamedMs[name] ? sentence : [];
      const who = fast.length === others.length ? "the others" : `${fast.length} of the others`;
      return `${sentence}, ${who} ${Math.max(...fast)} ms`;
    });
    return findings.length === 0 ? node : { ...node, findings };
  });
}
