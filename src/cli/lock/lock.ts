import { defineCommand } from "../args.ts";
import { lockFlags, lockStatuses, nameIn, runUnderLock } from "./under-lock.ts";

export const lockCommand = defineCommand({
  name: "lock",
  foreignNames: ["flock", "mutex", "acquire"],
  summary: "Run a command while holding a lock",
  usage: "<name> -- <command>...",
  argumentsMin: 1,
  argumentsMax: 1,
  runsProgram: true,
  flags: lockFlags,
  details: [
    "Waits for the lock, runs the command without a shell, and releases the lock. Clients get the lock in the order in",
    "which they asked. --timeout does not limit the wait. The command gets these environment variables:",
    "",
    "  KVRAFT_FENCE  the fencing token: a number that is greater for each later holder",
    "  KVRAFT_KEY    the key of this holder; in a transaction, if created KEY = FENCE is true while the lock is held",
    "  KVRAFT_LEASE  the lease of the lock, for put --lease",
    "",
    "When the lock is lost, the command and its child processes get SIGTERM. SIGKILL follows after a tenth of --ttl, at",
    "most 5s. Ctrl-C and SIGTERM are passed on to them. When the command has then ended, its remaining processes are",
    "stopped before the lock is released. The command can use stdin and stdout, but cannot open /dev/tty.",
    "",
    ...lockStatuses,
  ].join("\n"),
  examples: [
    "kvraft lock locks/migration -- ./migrate.sh",
    "kvraft lock locks/nightly --wait 0 -- make report",
  ],
  run: async (context, call): Promise<number> => {
    const name = nameIn(call, lockCommand);
    return runUnderLock(context, call, lockCommand, (client, options) => client.lock(name, options));
  },
});
