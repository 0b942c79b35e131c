import { usageError } from "../args.ts";
import type { Command } from "../context.ts";
import { CertDirectory, daysFlag, dirFlag } from "./cert-directory.ts";

const daysDefault = 730;

export const certClientCommand: Command = {
  name: "cert client",
  summary: "Issue a certificate for a client",
  usage: "<name>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [dirFlag, daysFlag(daysDefault)],
  details:
    "Writes NAME.crt and NAME.key. With authentication, the holder is the user NAME. It can never act as a member.",
  examples: ["kvraft cert client alice"],
  async run(context, call) {
    const name = call.positionals[0]!;
    if (!/^[\p{L}\p{N}_][\p{L}\p{N}_.@:+-]{0,63}$/u.test(name)) {
      const wanted = "wanted 1 to 64 letters, digits and _.@:+-, with a letter or a digit first";
      throw usageError(
        `Cannot issue a certificate for ${JSON.stringify(name)}: ${wanted}`,
        certClientCommand,
      );
    }
    const directory = new CertDirectory(context, call, certClientCommand);
    const validity = directory.validity(daysDefault);
    return directory.writePair(name, await directory.issue(name, [], validity));
  },
};
