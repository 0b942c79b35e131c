import type { NodeId } from "../../raft/types.ts";
import type { Boot } from "../../rpc/hello.ts";
import type { BootProblem } from "./boot-rules.ts";

export function bootName({ number, id }: Boot): string {
  return `its start ${number} (${id})`;
}

/**
 * Returns the message that tells an operator why a server process is refused: its data directory is a copy or was rolled
 * back.
 */
export function refusalText(nodeId: NodeId, boot: Boot, problem: BootProblem): string {
  const what =
    problem.kind === "boot"
      ? `does not know ${bootName(problem.boot)}, which this cluster has seen`
      : problem.kind === "term"
        ? `was at term ${problem.found} when it was started, and node ${nodeId} had already acted in term ` +
          `${problem.remembered}`
        : `had the log up to entry ${problem.found} when it was started, and node ${nodeId} had already acknowledged ` +
          `entry ${problem.remembered}`;
  return (
    `The data directory of node ${nodeId}, ${bootName(boot)}, ${what}: it is a copy of the node's directory, or was ` +
    "reverted " +
    "to an earlier state, and has lost what the node promised"
  );
}

/**
 * Returns the message that tells the operator that two running processes have the same node id. `waiting` is the process
 * that must wait until the other one ends. `reason` is a sentence that says which member has admitted the other process.
 */
export function duplicateText(nodeId: NodeId, waiting: Boot, reason: string): string {
  return (
    `Two processes say that they are node ${nodeId}, and both answer. ${reason}, and ${bootName(waiting)} waits until ` +
    "that one has ended. If neither ends by itself, one of their data directories is a copy of the other: stop the server " +
    "that you do not want, and never start it again"
  );
}
