import { pemBytesMax } from "../../env/crypto/tls-files.ts";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import { nodeCrypto } from "../../env/node-modules.ts";
import { mayLackLocks } from "../../lib/advice.ts";
import { fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { defineCommand } from "../args.ts";
import type { Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellWarning } from "../output/messages.ts";
import { printDone } from "../output/output.ts";
import { CertDirectory, dirFlag, loadAuthority, peerFlag, readCertificates } from "./cert-directory.ts";

export const certRevokeCommand = defineCommand({
  name: "cert revoke",
  foreignNames: ["cert rm", "cert del", "cert delete", "cert remove"],
  summary: "Add certificates to the revocation list",
  usage: "[file]...",
  argumentsMin: 0,
  argumentsMax: Number.POSITIVE_INFINITY,
  flags: [dirFlag, peerFlag],
  details:
    "Writes ca.crl, and keeps all its entries. Without a file, the list may be empty. Copy the list to the file that\n" +
    "the setting crl of each server names. A second later the server has closed the connections of these certificates.",
  examples: ["kvraft cert revoke certs/alice.crt"],
  async run(context, call): Promise<number> {
    const directory = new CertDirectory(context, call, certRevokeCommand, call.flags.has("peer"));
    const name = `${directory.caName}.crl`;
    const path = `${directory.path}/${name}`;
    const { revoke } = await loadAuthority();
    await directory.withCa(async (ca) => {
      const certificates = await Promise.all(
        call.positionals.map((file) => readIssued(context, file, ca.cert)),
      );
      const disk = new BunDisk();
      // Lock the revocation list, so that concurrent `cert revoke` commands do not overwrite each other's entries.
      const lock = disk.lock(`${directory.path}/.${name}.lock`);
      if (lock === undefined)
        throw new KvraftError(
          "LOCKED",
          `Cannot write ${JSON.stringify(path)}: another command writes it; try again. ${mayLackLocks}`,
        );
      try {
        const before = await context.readFile(path, pemBytesMax);
        replaceFile(
          disk,
          directory.path,
          name,
          toUtf8(await revoke(ca, certificates, before && fromUtf8(before))),
        );
      } finally {
        lock.release();
      }
    });
    printDone(context, call.settings, `wrote ${path}`, { files: [path] });
    if (call.positionals.length > 0)
      tellWarning(
        context,
        `the servers accept a revoked certificate until they have this list; copy ${JSON.stringify(path)} to each ` +
          `server, and name it in ${call.flags.has("peer") ? "peerTls.crl" : "tls.crl (for a member, in peerTls.crl)"}`,
      );
    return exitStatus.done;
  },
});

/** Returns the first certificate of a file. Throws a KvraftError unless the CA has issued it to somebody else. */
async function readIssued(context: Context, path: string, ca: string): Promise<string> {
  const { x509, isRoot } = (await readCertificates(context, path))[0]!;
  const refusal = (why: string) => new KvraftError("CONFIG", `Cannot revoke ${JSON.stringify(path)}: ${why}`);
  if (x509.ca && isRoot) throw refusal("it is a CA; remove it from the servers instead");
  if (!x509.verify(nodeCrypto().createPublicKey(ca)))
    throw refusal("another CA has signed it; check --dir and --peer");
  // Refuse a negative serial number, which RFC 5280 forbids. The X.509 library would write it into the revocation list as a
  // positive number, so the entry would not match the certificate.
  if (x509.serialNumber.startsWith("-"))
    throw refusal("its serial number is negative; revoke it with the tool that has issued it");
  return x509.toString();
}
