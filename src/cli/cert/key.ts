import { toHex } from "../../lib/bytes.ts";
import { defineCommand, usageError } from "../args.ts";
import { CertDirectory, dirFlag } from "./cert-directory.ts";

export const certKeyCommand = defineCommand({
  name: "cert key",
  summary: "Make a cluster key, which secures a cluster",
  usage: "[name]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [dirFlag],
  details:
    "Writes NAME.key, by default cluster.key. Copy it to all members, and name it in their setting clusterKey.",
  examples: ["kvraft cert key", "kvraft cert key next"],
  async run(context, call): Promise<number> {
    const [name = "cluster"] = call.positionals;
    if (!/^\w[\w.-]{0,63}$/.test(name))
      throw usageError(
        `Cannot name a key ${JSON.stringify(name)}: wanted letters, digits and _.-`,
        certKeyCommand,
      );
    return new CertDirectory(context, call, certKeyCommand).write({ [`${name}.key`]: newClusterKey() });
  },
});

/** Returns the content of a new key file: 32 random bytes as hexadecimal digits. */
export function newClusterKey(): string {
  return `${toHex(crypto.getRandomValues(new Uint8Array(32)))}\n`;
}
