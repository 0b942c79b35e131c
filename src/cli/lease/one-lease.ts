import type { Call, Client, Command, Context, Flag } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { parseLeaseId } from "../kv/lifetime-flags.ts";
import { tellProblem } from "../output/messages.ts";
import { withBriefClient, withClient } from "../with-client.ts";

/**
 * Creates a command that takes a lease id, such as `lease revoke`. If `run` resolves with false, the command prints "lease
 * not found" and exits with status 1.
 */
export function commandOnLease<Name extends string = never>(
  help: Required<Pick<Command, "name" | "foreignNames" | "summary" | "details">> & {
    flags: readonly Flag<Name>[];
  },
  run: (context: Context, call: Call<NoInfer<Name>>, client: Client, id: string) => Promise<boolean>,
  isLasting?: (call: Call<NoInfer<Name>>) => boolean,
): Command {
  const command: Command<Name> = {
    ...help,
    usage: "<id>",
    argumentsMin: 1,
    argumentsMax: 1,
    details: `${help.details}\n\nExit status:\n  0  done\n  1  the lease does not exist; stderr says "lease not found"`,
    examples: [`kvraft ${help.name} 7c0e19d2a4b3f851`],
    run: async (context, call) => {
      const id = parseLeaseId(call.positionals[0]!, command);
      const open = isLasting?.(call) ? withClient : withBriefClient;
      return open(context, call.settings, async (client) => {
        if (await run(context, call, client, id)) return exitStatus.done;
        tellProblem(
          context,
          "ErrNoLease",
          `lease not found: ${id} has expired, was revoked, or was never granted`,
        );
        return exitStatus.negative;
      });
    },
  };
  return command;
}
