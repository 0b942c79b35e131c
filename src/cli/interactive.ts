import { nodeFs } from "../env/node-modules.ts";
import { isTerminal } from "./terminal-modes.ts";

/**
 * Whether a person has typed this command into a shell. A terminal is no proof, because a script inherits it. But only an
 * interactive shell makes a command the leader of a new process group in its own session. False where /proc is missing.
 */
export function isTypedByHand(): boolean {
  if (!isTerminal(0) || !isTerminal(2)) return false;
  const ids = processIds();
  return ids?.group === process.pid && ids.session !== process.pid;
}

/**
 * Whether a script or another program runs this command as a part of its process group. `sudo` may give the command a
 * group of its own, so the group of the outermost `sudo` counts. False where /proc is missing.
 */
export function isRunByScript(): boolean {
  let [pid, ids] = [process.pid, processIds()];
  while (ids !== undefined) {
    const parent = processIds(ids.parent);
    if (parent?.name !== "sudo") return ids.group !== pid;
    [pid, ids] = [ids.parent, parent];
  }
  return false;
}

interface ProcessIds {
  readonly name: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
}

function processIds(pid: number | "self" = "self"): ProcessIds | undefined {
  try {
    // proc_pid_stat(5): the name in parentheses is followed by the state, the parent, the group and the session.
    const stat = nodeFs().readFileSync(`/proc/${pid}/stat`, "latin1");
    const end = stat.lastIndexOf(")");
    const [, parent, group, session] = stat
      .slice(end + 2)
      .split(" ")
      .map(Number);
    return {
      name: stat.slice(stat.indexOf("(") + 1, end),
      parent: parent!,
      group: group!,
      session: session!,
    };
  } catch {
    return undefined;
  }
}
