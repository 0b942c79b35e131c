import { defineCommand } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { printDone } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { limitOf } from "./time-limit.ts";

export const standbyDetachCommand = defineCommand({
  name: "standby detach",
  summary: "Tell a primary that the other primary is stopped for good",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [{ name: "force", summary: "detach although etcd still answers: locks may have two holders" }],
  details: [
    "It ends the warnings about the old primary, and a protection: after a failover, an old primary that comes back no",
    "longer fences itself. The check for a second primary goes on while standby.of is set, so that report comes back if",
    "the other cluster takes writes.",
    "",
    "After a split brain, run it at the primary that you keep. That cluster then does not fence itself until the other site",
    "follows it again.",
    "",
    "Leases of etcd that nobody renews here then expire after their TTL, so their locks go to others. While",
    "etcd answers at standby.of and has leases of this cluster, the command is refused. Stop etcd first.",
    "",
    "Exit status:",
    "  0  the old primary is detached, or there is none",
    "  4  the cluster is not a primary, or etcd still answers",
  ].join("\n"),
  examples: ["kvraft standby detach"],
  run: (context, { flags, settings }): Promise<number> =>
    withClient(context, settings, async (client) => {
      const options = { ...limitOf(settings), force: flags.has("force") };
      const { leases, detached = true } = await client.standby.detach(options);
      const expiry =
        leases === 0 ? "" : `; leases of etcd that now expire unless they are renewed: ${leases}`;
      const text = detached ? `detached${expiry}` : "this cluster has no old primary; nothing was changed";
      printDone(context, settings, text, { detached, leases });
      if (detached && settings.format !== "json")
        context.stderr.write(
          "Keep the other primary stopped: from now on it does not fence itself, and its leases do not count here\n",
        );
      return exitStatus.done;
    }),
});
