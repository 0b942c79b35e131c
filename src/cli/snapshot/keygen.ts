import { writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { hasScheme } from "../../address/s3-address.ts";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { codeOf } from "../../env/error-code.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { usageError } from "../args.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";

export const keepAdvice =
  "Keep a copy of it away from the cluster's machines and from the backups, as in a password manager. Without it, no " +
  "encrypted backup can be restored.";

export const snapshotKeygenCommand: Command = {
  name: "snapshot keygen",
  summary: "Make a key for encrypted backups",
  usage: "<file>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [],
  details: [
    "Writes a secret key in the format of age. Copy the file to all members, and name it in their setting backup.keyFile.",
    "",
    "Keep a copy of it away from the cluster's machines and from the backups. Without it, nothing can be restored.",
    "",
    "Exit status:",
    "  0  the key is written",
    "  2  the file already exists, or cannot be written",
  ].join("\n"),
  examples: ["kvraft snapshot keygen backup.key"],
  async run(context, call) {
    const [file] = call.positionals as [string];
    if (file === "" || file === "-" || hasScheme(file))
      throw usageError("snapshot keygen wanted the name of a new local file", snapshotKeygenCommand);
    const { text, publicKey } = await (await import("../../env/storage/backup-keys.ts")).newKeyFile();
    writeBackupKey(file, text);
    context.stdout.write(
      call.settings.format === "json"
        ? jsonLine({ file, publicKey })
        : `wrote ${JSON.stringify(file)}, whose public key is ${publicKey}\n`,
    );
    context.stderr.write(`${keepAdvice}\n`);
    return exitStatus.done;
  },
};

export function writeBackupKey(file: string, text: string): void {
  const action = `write the key "${file}"`;
  try {
    writeFileSync(file, text, { flag: "wx", mode: 0o600, flush: true });
  } catch (cause) {
    if (codeOf(cause) === "EEXIST")
      throw new KvraftError("EXISTS", {
        action,
        problem: "the file exists, and backups may need it",
        advice: "choose another name",
      });
    throw new KvraftError(
      "IO_ERROR",
      { action, problem: messageOf(cause), advice: "check the directory and the rights" },
      { cause },
    );
  }
  new BunDisk().syncFolder(dirname(file));
}
