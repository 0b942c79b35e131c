import { formatClientUrl } from "../../client/client-url.ts";
import { drawPassword } from "../../client/users/draw-password.ts";
import { defineCommand, usageError } from "../args.ts";
import { exitStatusOfChange } from "../auth/admin-command.ts";
import type { Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { isRunByScript } from "../interactive.ts";
import { isDeclined } from "../kv/delete.ts";
import { printDone } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { loadBalancerFlag, loadBalancerOf } from "./load-balancer.ts";
import { userArgument } from "./new-password.ts";
import { isUnused, olderPasswordText } from "./older-password-lines.ts";
import { clusterUrlOf, printUrl } from "./user-url.ts";

export const userRotateCommand = defineCommand({
  name: "user rotate",
  summary: "Change the password of a user without an outage",
  usage: "<user>",
  argumentsMin: 1,
  argumentsMax: Number.POSITIVE_INFINITY,
  flags: [
    { name: "finish", summary: "end the older password, and its logins and tokens" },
    { name: "replace", summary: "during a rotation: end the newer password, and draw another" },
    { name: "yes", summary: "with --finish: do not ask" },
    loadBalancerFlag,
  ],
  details: [
    "Draws a second password, and prints a URL with it. Both passwords work until --finish, so running clients keep",
    "their watches, leases and locks. Give the URL to all of the user's applications before you finish.",
    "kvraft user show lists who has used the older password. At a terminal, --finish prints that list and asks, unless",
    "all members were asked and saw no use. With --yes, or when a script calls it, it does not ask.",
    "",
    exitStatusOfChange,
  ].join("\n"),
  examples: ["kvraft user rotate shop", "kvraft user rotate shop --finish"],
  async run(context, call): Promise<number> {
    const { flags, settings } = call;
    const user = userArgument(call, userRotateCommand);
    if (flags.has("finish") && flags.has("replace"))
      throw usageError("give only one of --finish and --replace", userRotateCommand);
    if (flags.has("yes") && !flags.has("finish"))
      throw usageError("--yes goes only with --finish", userRotateCommand);
    const loadBalancer = loadBalancerOf(call, userRotateCommand);
    if (loadBalancer !== undefined && flags.has("finish"))
      throw usageError("--finish prints no URL, so it does not go with --load-balancer", userRotateCommand);
    return withClient(context, settings, async (client, target) => {
      if (flags.has("finish")) {
        if (!flags.has("yes") && (await keepsOlderPassword(context, client, user)))
          return exitStatus.negative;
        await client.users.finishRotation(user);
        printDone(context, settings, "OK", { ok: true });
        return exitStatus.done;
      }
      const login = { user, password: drawPassword() };
      const url = formatClientUrl({
        ...(await clusterUrlOf(context, target, client, loadBalancer)),
        login,
      });
      await client.users.rotatePassword(user, login.password, { replace: flags.has("replace") });
      printUrl(context, settings, url);
      return exitStatus.done;
    });
  },
});

/** At a terminal, names the clients that the finish would lock out. Resolves with true if the operator then declines. */
async function keepsOlderPassword(context: Context, client: Client, user: string): Promise<boolean> {
  if (!context.stdin.isTerminal || !context.stderr.isTerminal) return false;
  const older = await client.users.olderPassword(user);
  if (older === undefined || isUnused(older)) return false;
  context.stderr.write(olderPasswordText(older, Date.now()));
  // A script inherits the terminal, and must not wait for an answer.
  if (context.prompt === undefined && isRunByScript()) return false;
  return isDeclined(context, "End the older password, and lock out the clients that still use it? [y/N] ");
}
