import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { printDone } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { limitOf } from "./time-limit.ts";

export const standbyDetachCommand: Command = {
  name: "standby detach",
  summary: "Tell a promoted cluster that the old primary is stopped for good",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [{ name: "force", summary: "detach although etcd still answers: locks may have two holders" }],
  details: [
    "It ends the warnings about the old primary. The check for a second primary goes on while standby.of is set, so",
    "that report comes back if the other cluster takes writes.",
    "",
    "Leases of etcd that nobody has renewed since the promotion then expire after their time to live, so their locks go",
    "to others. While there are such leases, the command is refused if etcd answers at standby.of. Stop etcd first.",
    "",
    "Exit status:",
    "  0  the old primary is detached, or there is none",
    "  4  the cluster is not a primary, or etcd still answers",
  ].join("\n"),
  examples: ["kvraft standby detach"],
  run: (context, { flags, settings }) =>
    withClient(context, settings, async (client) => {
      const { leases } = await client.standby.detach({ ...limitOf(settings), force: flags.has("force") });
      const expiry =
        leases === 0 ? "" : `; leases of etcd that now expire unless they are renewed: ${leases}`;
      printDone(context, settings, `detached${expiry}`, { detached: true, leases });
      return exitStatus.done;
    }),
};
