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

/** Whether a script or another program runs this command as a part of its process group. False where /proc is missing. */
export function isRunByScript(): boolean {
  return (processIds()?.group ?? process.pid) !== process.pid;
}

function processIds(): { readonly group: number; readonly session: number } | undefined {
  try {
    // proc_pid_stat(5): the name in parentheses is followed by the state, the parent, the group and the session.
    const stat = nodeFs().readFileSync("/proc/self/stat", "latin1");
    const [, , group, session] = stat
      .slice(stat.lastIndexOf(")") + 2)
      .split(" ")
      .map(Number);
    return { group: group!, session: session! };
  } catch {
    return undefined;
  }
}
