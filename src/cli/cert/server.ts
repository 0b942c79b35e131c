import { isIP } from "node:net";
import { isAnyHost, isHost, withoutFinalDot } from "../../address/address.ts";
import { isServerName } from "../../address/server-name.ts";
import { defineCommand, usageError } from "../args.ts";
import { CertDirectory, daysFlag, dirFlag, peerFlag, validityOf } from "./cert-directory.ts";

/** The default validity of a server certificate, in days. macOS refuses more than 825. */
const daysDefault = 730;
/** The maximum length of a certificate's common name (RFC 5280). */
const nameLengthMax = 64;

export const certServerCommand = defineCommand({
  name: "cert server",
  summary: "Issue a certificate for a server",
  usage: "<host>...",
  argumentsMin: 1,
  argumentsMax: Number.POSITIVE_INFINITY,
  flags: [dirFlag, daysFlag(daysDefault), peerFlag],
  details:
    "Give the name of the member, if it has one, and each host name and IP address at which the server is dialled.\n" +
    "The files are named after the first one: HOST.crt and HOST.key, with --peer HOST.peer.crt and HOST.peer.key.",
  examples: ["kvraft cert server 127.0.0.1 localhost", "kvraft cert server alpha 10.0.0.1"],
  async run(context, call): Promise<number> {
    const hosts = call.positionals.map((host) => (isDialled(host) ? withoutFinalDot(host) : host));
    const wrong = hosts.find((host) => !isServerName(host) && !isDialled(host));
    if (wrong !== undefined) {
      const wanted = "wanted a host name or an IP address that others dial, without a port";
      throw usageError(
        `Cannot issue a certificate for ${JSON.stringify(wrong)}: ${wanted}`,
        certServerCommand,
      );
    }
    const directory = new CertDirectory(context, call, certServerCommand, call.flags.has("peer"));
    const validity = validityOf(call, certServerCommand, daysDefault);
    const pair = await directory.issue(hosts[0]!.slice(0, nameLengthMax), hosts, validity);
    return directory.writePair(
      hosts[0]!.replace("*", "wildcard") + (call.flags.has("peer") ? ".peer" : ""),
      pair,
    );
  },
});

/** Whether clients can connect to this host. A leading `*.` is valid before a name, but not before an IP address. */
function isDialled(host: string): boolean {
  const rest = host.replace(/^\*\./, "");
  return isHost(rest) && !isAnyHost(rest) && (rest === host || isIP(rest) === 0);
}
