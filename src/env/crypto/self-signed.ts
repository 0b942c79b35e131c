import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { ParsedCertificate } from "./parsed-certificate.ts";

/** A self-signed certificate starts this many ms in the past, because the clock of another machine may be behind. */
const backdatedMs = 3_600_000;

/** Makes a certificate and its key, if the file `cert` is missing, or is self-signed and has expired. */
export async function keepSelfSigned(
  paths: { readonly cert: string; readonly key: string },
  hosts: readonly string[],
  lifeMs: number,
): Promise<void> {
  try {
    const old =
      existsSync(paths.cert) && new ParsedCertificate(new X509Certificate(readFileSync(paths.cert)));
    if (old && (!old.isRoot || old.notAfterMs > Date.now())) return;
    const { makeAuthority } = await import("./authority.ts");
    const validity = {
      notBefore: new Date(Date.now() - backdatedMs),
      notAfter: new Date(Date.now() + lifeMs),
    };
    const pair = await makeAuthority("kvraft", validity, hosts);
    // The certificate comes last, so that an interrupted start makes both again.
    for (const part of ["key", "cert"] as const) {
      mkdirSync(dirname(paths[part]), { recursive: true, mode: 0o700 });
      writeFileSync(`${paths[part]}.new`, pair[part], { mode: 0o600, flush: true });
      renameSync(`${paths[part]}.new`, paths[part]);
    }
  } catch (cause) {
    const advice = "correct that, or give a certificate of your own";
    throw new KvraftError(
      "CONFIG",
      `Cannot make the certificate "${paths.cert}": ${messageOf(cause)}; ${advice}`,
      { cause },
    );
  }
}
