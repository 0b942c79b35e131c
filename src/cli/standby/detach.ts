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
  flags: [],
  details: [
    "After a promotion, the new primary checks that the old one takes no writes, and warns about it. This command ends",
    "both. Leases of etcd that nobody has renewed since the promotion then expire after their time to live, so their",
    "locks go to others. Stop etcd first.",
    "",
    "Exit status:",
    "  0  the old primary is detached, or there is none",
    "  4  the cluster is not a primary",
  ].join("\n"),
  examples: ["kvraft standby detach"],
  run: (context, { settings }) =>
    withClient(context, settings, async (client) => {
      const { leases } = await client.standby.detach(limitOf(settings));
      const expiry =
        leases === 0 ? "" : `; leases of etcd that now expire unless they are renewed: ${leases}`;
      printDone(context, settings, `detached${expiry}`, { detached: true, leases });
      return exitStatus.done;
    }),
};
