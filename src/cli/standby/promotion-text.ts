/** What `standby promote` says before it asks, and when it is done. */
import type { PromotionPlan } from "../../client/kv-client.ts";
import type { ForcePurpose } from "../../lib/standby-status.ts";
import { lagText } from "../../lib/text.ts";
import { clusterTitle } from "../status/standby-lines.ts";

/** `purpose` is undefined for a switchover. */
export function planText(plan: PromotionPlan, purpose: ForcePurpose | undefined): string {
  return linesOf([
    ...{ switchover: plannedLines, failover: failoverLines, drill: drillLines }[purpose ?? "switchover"](
      plan,
    ),
    ...plan.warnings.map((warning) => `Warning: ${warning}`),
  ]);
}

function plannedLines({ other, revision, lagMs, isPromoting }: PromotionPlan): string[] {
  const lag = lagMs === undefined ? "" : `, with a lag of ${lagText(lagMs)}`;
  const state = `This cluster follows ${clusterTitle(other!)}. It is at revision ${revision}${lag}.`;
  const begun = isPromoting ? ["A promotion is under way already."] : [];
  if (other!.kind === "kvraft")
    return [
      state,
      ...begun,
      "The source will be fenced, so that it takes no more writes. This cluster then becomes the primary.",
    ];
  return [
    state,
    ...begun,
    "etcd will be fenced with the alarm CORRUPT, so that it takes no more writes. This cluster then becomes the primary.",
    'Until then, "kvraft standby promote --abort" lifts the fence. Afterwards "etcdctl alarm disarm" does, but stop',
    "this cluster first: etcd will not get its writes.",
  ];
}

function drillLines({ other, revision, obstacle }: PromotionPlan): string[] {
  return [
    `No planned promotion is possible: ${obstacle}`,
    `This is a drill: ${clusterTitle(other!)} keeps serving, and this cluster forgets it.`,
    `The last revision here is ${revision}. No write to this cluster will reach the other one.`,
  ];
}

function failoverLines({ role, other, revision, lagMs, obstacle }: PromotionPlan): string[] {
  const loss = lagMs === undefined ? "An unknown number" : `Up to ${lagText(lagMs)}`;
  const name = role === "fenced" ? "successor" : "source";
  return [
    `No planned promotion is possible: ${obstacle}`,
    role === "fenced"
      ? `The last revision here is ${revision}. Whatever the successor has written since is lost.`
      : `The last revision here is ${revision}. ${loss} of writes may be lost.`,
    `The ${name}${other === undefined ? "" : ` ${clusterTitle(other)}`} is not fenced. Make sure that it stays stopped.`,
    ...(other?.kind === "kvraft"
      ? [`This is a failover: the ${name} fences itself when it reaches this cluster. A drill needs --drill.`]
      : []),
    "Locks may have two holders. The revision will jump, and the history will be gone, so watches must start again.",
    "Do not go on if another site has been promoted, or has newer data: this cluster cannot check that.",
  ];
}

/** `before` is the plan that was carried out. */
export function doneText(
  before: PromotionPlan,
  after: PromotionPlan,
  purpose: ForcePurpose | undefined,
): string {
  const promoted = `promoted: this cluster is the primary, at revision ${after.revision}`;
  if (purpose === "drill")
    return linesOf([
      promoted,
      "After the drill, stop its servers, move their data directories aside, and start them to seed it again.",
    ]);
  const isForced = purpose !== undefined;
  const next = isForced
    ? 'When the old primary is stopped for good, run "kvraft standby detach".'
    : before.other?.kind === "etcd"
      ? 'Stop etcd now, because an alarm is a weak fence. Then run "kvraft standby detach".'
      : "The old primary follows this cluster if it has the setting standby.of.";
  return linesOf([
    promoted,
    ...(isForced
      ? [
          "Stop all servers of the old site now, also paused ones, and keep them stopped: they may still serve clients.",
          "That site can return as a standby, with the setting standby.of and new data directories.",
        ]
      : []),
    `Lead all clients here. ${next}`,
  ]);
}

function linesOf(lines: readonly string[]): string {
  return `${lines.join("\n")}\n`;
}
