import { TlsFiles } from "../env/tls-files.ts";
import { KvraftError } from "../lib/error.ts";
import type { DialCredentials } from "../rpc/dial-credentials.ts";
import type { TlsOptions } from "./client-options.ts";

/**
 * Returns the credentials for the option `tls`. Each dial reads the files again, so a client that runs for months uses its
 * renewed certificate. Throws TypeError for a wrong option, and a KvraftError (CONFIG) for a file that cannot be used.
 */
export function credentialsOf(tls: TlsOptions): DialCredentials {
  checkTls(tls);
  const files = new TlsFiles({ ...tls });
  return {
    tls: () => {
      try {
        files.reload();
      } catch (error) {
        // The files are being replaced, or are gone. Their last good content stays in use.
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
    const isPem =
      ["ca", "cert", "key"].includes(name) && (typeof value === "string" || value instanceof Uint8Array);
    if (value !== undefined && !isPem && !(name === "insecureSkipVerify" && typeof value === "boolean"))
      throw new TypeError(`Cannot use the option tls.${name}: ${wanted}`);
  }
}
