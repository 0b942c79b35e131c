import { defineCommand } from "../args.ts";
import { CertDirectory, daysFlag, dirFlag, loadAuthority, validityOf } from "./cert-directory.ts";

const daysDefault = 3650;

export const certCaCommand = defineCommand({
  name: "cert ca",
  summary: "Make a certificate authority (CA)",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [
    dirFlag,
    daysFlag(daysDefault),
    { name: "peer", summary: "make the members' own CA: peer-ca.crt and peer-ca.key" },
  ],
  details:
    "Writes ca.crt, which all servers and clients get, and ca.key, which signs and belongs on no server.",
  examples: ["kvraft cert ca", "kvraft cert ca --peer"],
  async run(context, call): Promise<number> {
    const directory = new CertDirectory(context, call, certCaCommand, call.flags.has("peer"));
    const validity = validityOf(call, certCaCommand, daysDefault);
    const { makeAuthority } = await loadAuthority();
    return directory.writePair(directory.caName, await makeAuthority(`kvraft ${directory.caName}`, validity));
  },
});
