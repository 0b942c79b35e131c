import { TlsFiles } from "../env/crypto/tls-files.ts";
import { isBytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import type { DialCredentials } from "../rpc/dial-credentials.ts";
import type { TlsOptions } from "./client-options.ts";

/**
 * Loads the certificates and key named in the client option `tls`. The files are reread for each new connection, so a
 * renewed certificate needs no restart. Throws TypeError for an invalid option, and a KvraftError (CONFIG) for an unusable
 * file. `renewed` returns the options for a new connection, if they can change.
 */
export function credentialsOf(tls: TlsOptions, renewed?: () => TlsOptions): DialCredentials {
  checkTls(tls);
  const files = new TlsFiles({ ...tls });
  return {
    tls: () => {
      try {
        if (renewed !== undefined) files.sources = { ...renewed() };
        files.reload();
      } catch (error) {
        // Ignore a failed reload and keep the previous certificates: somebody may be replacing the files right now.
        if (!(error instanceof KvraftError)) throw error;
      }
      return files.context;
    },
  };
}

function checkTls(tls: unknown): void {
  const wanted = "wanted {ca, cert, key}, each a path or PEM text, and {insecureSkipVerify: boolean}";
  if (typeof tls !== "object" || tls === null) throw new TypeError(`Cannot use the option tls: ${wanted}`);
  for (const [name, value] of Object.entries(tls)) {
    const isPem = ["ca", "cert", "key"].includes(name) && (typeof value === "string" || isBytes(value));
    if (value !== undefined && !isPem && !(name === "insecureSkipVerify" && typeof value === "boolean"))
      throw new TypeError(`Cannot use the option tls.${name}: ${wanted}`);
  }
}
