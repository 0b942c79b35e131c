import type { Call, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";
import type { FoundNode } from "./name.ts";
import { tellOutdatedFiles } from "./outdated-files.ts";

/** The result of a finished change of the members. */
export interface DoneChange {
  readonly promoted: readonly FoundNode[];
  readonly removed: readonly FoundNode[];
  /** Notes for the user about nodes that needed no change, such as "alpha is a voter already". */
  readonly notes: readonly string[];
}

/**
 * Summarizes a completed membership change: which nodes changed, and which already had the wanted state. `coming` are the
 * nodes to promote and `going` the nodes to remove, both as listed before the change.
 */
export function doneChange(coming: readonly FoundNode[], going: readonly FoundNode[]): DoneChange {
  const promoted = unique(coming.filter(({ member }) => member?.role !== "voter"));
  const removed = unique(going.filter(({ member }) => member !== undefined));
  const voters = unique(coming.filter(({ member }) => member?.role === "voter"));
  const gone = unique(going.filter(({ member }) => member === undefined));
  const notes = [
    ...voters.map(({ title, nodeId }) => `${title} is a voter already (${nodeId})`),
    ...gone.map(({ title, nodeId }) => `${title} was removed already (${nodeId})`),
  ];
  return { promoted, removed, notes };
}

/** Prints which nodes were promoted or removed. Returns exit status 0, even if no node needed a change. */
export async function tellChange(
  context: Context,
  call: Call,
  client: Client,
  { promoted, removed, notes }: DoneChange,
): Promise<number> {
  for (const note of notes) context.stderr.write(`kvraft: ${note}\n`);
  const brief = ({ nodeId, address }: FoundNode) => ({ nodeId, address });
  if (call.settings.format === "json")
    context.stdout.write(jsonLine({ promoted: promoted.map(brief), removed: removed.map(brief) }));
  else {
    for (const { nodeId, title } of promoted) context.stdout.write(`${title} is a voter now (${nodeId})\n`);
    for (const { nodeId, title } of removed)
      context.stdout.write(`${title} is no longer a member (${nodeId})\n`);
  }
  if (promoted.length + removed.length > 0) await tellOutdatedFiles(context, client);
  return exitStatus.done;
}

/** Removes repeated nodes. */
function unique(nodes: readonly FoundNode[]): FoundNode[] {
  return [...new Map(nodes.map((node) => [node.nodeId, node])).values()];
}
