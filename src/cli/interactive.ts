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
 * Whether a script or another program runs this command as a part of its process group. A `sudo` that leads the group was
 * itself typed into a shell. False where /proc is missing.
 */
export function isRunByScript(): boolean {
  const ids = processIds();
  if (ids === undefined || ids.group === process.pid) return false;
  return ids.group !== process.ppid || processIds(process.ppid)?.name !== "sudo";
}

function processIds(
  pid: number | "self" = "self",
): { readonly name: string; readonly group: number; readonly session: number } | undefined {
  try {
    // proc_pid_stat(5): the name in parentheses is followed by the state, the parent, the group and the session.
    const stat = nodeFs().readFileSync(`/proc/${pid}/stat`, "latin1");
    const end = stat.lastIndexOf(")");
    const [, , group, session] = stat
      .slice(end + 2)
      .split(" ")
      .map(Number);
    return { name: stat.slice(stat.indexOf("(") + 1, end), group: group!, session: session! };
  } catch {
    return undefined;
  }
}
