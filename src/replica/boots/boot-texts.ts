import type { NodeId } from "../../raft/types.ts";
import type { Boot } from "../../rpc/hello.ts";
import type { BootProblem } from "./boot-rules.ts";

export function nameOf({ number, id }: Boot): string {
  return `its start ${number} (${id})`;
}

/** Tells an operator why a process is refused. */
export function refusalText(nodeId: NodeId, boot: Boot, problem: BootProblem): string {
  const what =
    problem.kind === "boot"
      ? `does not know ${nameOf(problem.boot)}, which this cluster has seen`
      : problem.kind === "term"
        ? `was at term ${problem.found} when it was started, and node ${nodeId} had already acted in term ` +
          `${problem.remembered}`
        : `had the log up to entry ${problem.found} when it was started, and node ${nodeId} had already acknowledged ` +
          `entry ${problem.remembered}`;
  return (
    `The data folder of node ${nodeId}, ${nameOf(boot)}, ${what}: it is a copy of the node's folder, or was set back ` +
    "to an earlier state, and has lost what the node promised"
  );
}

/**
 * Tells an operator that the process `waiting` waits for another process of its node. `reason` says which member has that
 * one.
 */
export function duplicateText(nodeId: NodeId, waiting: Boot, reason: string): string {
  return (
    `Two processes say that they are node ${nodeId}, and both answer. ${reason}, and ${nameOf(waiting)} waits until ` +
    "that one has ended. If neither ends by itself, one of their data folders is a copy of the other: stop the server " +
    "that you do not want, and never start it again"
  );
}
