import { KvraftError } from "../../lib/error.ts";
import { defineCommand } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";
import { resolveTarget } from "../resolve-target.ts";

export const certExportCommand = defineCommand({
  name: "cert export",
  summary: "Print the CA of a secure cluster, for curl and etcd's clients",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "The CA follows from the cluster key, or comes from KVRAFT_URL. It is no secret, and no server is asked.",
    "The output has the same bytes each time.",
    "Never add it to the CAs of a browser or a system, because the key's holder could then pose as every site.",
  ].join("\n"),
  examples: ["kvraft cert export > ca.crt", "kvraft cert export -c /etc/kvraft/kvraft.yml"],
  async run(context, { settings }): Promise<number> {
    const { keyHolder, url } = await resolveTarget(context, settings);
    const ca = keyHolder?.ownTls === undefined ? (keyHolder?.exportCa() ?? url?.tls?.ca) : undefined;
    if (ca === undefined)
      throw new KvraftError(
        "USAGE",
        keyHolder === undefined
          ? "Cannot export the CA: found neither a secure server's file nor KVRAFT_URL with a ca; name the file with -c"
          : "Cannot export the CA: the servers show the certificate of their setting tls; use the CA that has signed it",
      );
    context.stdout.write(settings.format === "json" ? jsonLine({ ca }) : ca);
    return exitStatus.done;
  },
});
