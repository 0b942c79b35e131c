import { defineCommand, usageError } from "../args.ts";
import { CertDirectory, daysFlag, dirFlag, validityOf } from "./cert-directory.ts";

const daysDefault = 730;

export const certClientCommand = defineCommand({
  name: "cert client",
  summary: "Issue a certificate for a client",
  usage: "<name>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [dirFlag, daysFlag(daysDefault)],
  details:
    "Writes NAME.crt and NAME.key. With authentication, the holder is the user NAME. It can never act as a member.",
  examples: ["kvraft cert client alice"],
  async run(context, call): Promise<number> {
    const name = call.positionals[0]!;
    if (!/^[\p{L}\p{N}_][\p{L}\p{N}_.@:+-]{0,63}$/u.test(name)) {
      const wanted = "wanted 1 to 64 letters, digits and _.@:+-, with a letter or a digit first";
      throw usageError(
        `Cannot issue a certificate for ${JSON.stringify(name)}: ${wanted}`,
        certClientCommand,
      );
    }
    const directory = new CertDirectory(context, call, certClientCommand);
    const validity = validityOf(call, certClientCommand, daysDefault);
    return directory.writePair(name, await directory.issue(name, [], validity));
  },
});
