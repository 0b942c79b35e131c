import type { TlsContext } from "../../env/crypto/tls.ts";
import { formatValidityTime } from "./own-certificate.ts";

export interface CertificateExpiry {
  readonly use: "tls" | "peerTls" | "clientCa" | "peerCa" | "standby.cert" | "standby.ca" | "backup.ca";
  readonly notAfterMs: number;
}

const soonMs = 30 * 24 * 3_600_000;

export function certificateWarnings(expiries: readonly CertificateExpiry[], wallMs: number): string[] {
  return expiries
    .filter(({ notAfterMs }) => notAfterMs - wallMs < soonMs)
    .map(
      ({ use, notAfterMs }) =>
        `A certificate of ${use} is valid only until ${formatValidityTime(notAfterMs)}; issue a new one`,
    );
}

/**
 * Returns warnings for certificate revocation lists that expire soon. Many CAs issue one each week, so a warning comes only
 * in the last third of a list's validity, or on its last day.
 */
export function revocationListWarnings(
  use: string,
  { revocationLists, rules }: TlsContext,
  wallMs: number,
): string[] {
  return revocationLists.flatMap(({ thisUpdateMs, nextUpdateMs }) => {
    if (nextUpdateMs === undefined) return [];
    const leftMs = nextUpdateMs - wallMs;
    if (leftMs > Math.max(24 * 3_600_000, Math.min(soonMs, (nextUpdateMs - thisUpdateMs) / 3))) return [];
    const effect =
      rules.crlCheck === "entries" ? "its entries still count" : "all certificates of its CA are refused";
    return (
      `A revocation list of ${use} ${leftMs > 0 ? "expires" : "has expired"} at ${formatValidityTime(nextUpdateMs)}, ` +
      `and from then on ${effect}; renew the file crl`
    );
  });
}
