import { placeOfText } from "../../address/address.ts";
import type { NodeStatus } from "../../client/kv-client.ts";
import { roundedSize } from "../../lib/text.ts";
import type { Client, Context } from "../context.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { problemsOf } from "./condition-lines.ts";

const askEveryMs = 100;
/** A server that finds corruption closes its connections, and a busy one misses a call. */
const missedCallsMax = 5;

export interface Verdict {
  readonly nodeId: string | undefined;
  readonly address: string;
  /** "unfinished" says that the server had found nothing when the time was up. */
  readonly result: "sound" | "damaged" | "unchecked" | "unfinished";
  readonly bytes: number;
  readonly text: string;
}

/** Waits up to `timeoutMs` for the results. `begun` has the answers to the call that has started the scrubs. */
export async function awaitScrubs(
  context: Context,
  client: Client,
  begun: readonly NodeStatus[],
  timeoutMs = Infinity,
): Promise<Verdict[]> {
  const line = new ProgressLine(context.stderr);
  const endMs = performance.now() + timeoutMs;
  const verdicts = new Map<NodeStatus, Verdict>();
  const missed = new Map<NodeStatus, number>();
  for (let nodes = begun; ; nodes = await client.status()) {
    let [done, total] = [0, 0];
    for (const first of begun) {
      const now = laterStatusOf(first, nodes);
      missed.set(first, now.reachable ? 0 : (missed.get(first) ?? 0) + 1);
      if (first.reachable && !now.reachable && missed.get(first)! < missedCallsMax) continue;
      const verdict = verdicts.get(first) ?? verdictOf(first, now, performance.now() >= endMs);
      if (verdict !== undefined) verdicts.set(first, verdict);
      done += verdict?.bytes ?? now.scrubbedBytes ?? 0;
      total += first.scrubBytes ?? 0;
    }
    if (verdicts.size === begun.length) break;
    line.show(() => `checking: ${percentOf({ done, total })} of ${roundedSize(total)}`);
    await Bun.sleep(askEveryMs);
  }
  line.clear();
  return begun.map((first) => verdicts.get(first)!);
}

/** A server with several addresses may be listed by another one now, or not at all. */
function laterStatusOf({ address, nodeId }: NodeStatus, nodes: readonly NodeStatus[]): NodeStatus {
  return (
    nodes.find((node) => placeOfText(node.address) === placeOfText(address)) ??
    nodes.find((node) => node.reachable && node.nodeId === nodeId) ?? { address, reachable: false }
  );
}

/** Returns undefined while the server checks. `first` is its answer to the request to begin. */
function verdictOf(first: NodeStatus, now: NodeStatus, isLate: boolean): Verdict | undefined {
  const { nodeId, address, scrubs = 0, scrubBytes: bytes = 0 } = first;
  const told = (now.problems ?? problemsOf(now)).join("; ");
  const verdict = (result: Verdict["result"], text: string) => ({ nodeId, address, result, bytes, text });
  if (first.scrubBytes === undefined || !now.reachable) return verdict("unchecked", told);
  if (now.role === "waiting" || now.nodeId !== first.nodeId)
    return verdict("damaged", "it sets its data directory aside, and rejoins; its log names the file");
  if (now.scrubBytes !== undefined && !isLate) return undefined;
  if (now.isDamaged === true) return verdict("damaged", told);
  if ((now.scrubs ?? 0) > scrubs) return verdict("sound", roundedSize(bytes));
  if (now.scrubBytes !== undefined) return verdict("unfinished", "the check takes longer than --timeout");
  return verdict("unchecked", "the check has stopped; the server's log says why");
}
