import type { DetailedPeerCertificate } from "node:tls";
import { nodeCrypto } from "../node-modules.ts";
import { ParsedCertificate } from "./parsed-certificate.ts";
import { isRevoked, type RevocationList } from "./revocation-list.ts";
import type { TlsContext } from "./tls.ts";
import { certificateProblemOf } from "./tls-problems.ts";

/** The most certificates of a peer that are examined. Finding the issuers checks signatures, so it must be bounded. */
const presentedMax = 10;

/**
 * With `crlCheck: entries`, looks the verified certificate of a socket and its CAs up in the revocation lists. The result
 * completes a sentence that begins with "the certificate".
 */
export function revocationProblemOf(
  socket: { getPeerCertificate(): unknown },
  context: TlsContext,
): string | undefined {
  if (context.rules.crlCheck !== "entries") return undefined;
  const presented: ParsedCertificate[] = [];
  // Bun takes an argument that its types lack: whether to leave the issuers out.
  let each: DetailedPeerCertificate | undefined = Reflect.apply(socket.getPeerCertificate, socket, [false]);
  for (; each?.raw !== undefined && presented.length < presentedMax; each = each.issuerCertificate)
    presented.push(new ParsedCertificate(new (nodeCrypto().X509Certificate)(each.raw)));
  const authorities = context.authorities as readonly ParsedCertificate[];
  const chain = presented
    .slice(0, 1)
    .flatMap((leaf) => [leaf, ...leaf.issuersAmong([...authorities, ...presented])]);
  // Require a chain to a trusted CA. Otherwise the peer could hide a revoked CA by sending additional certificates.
  if (
    !chain.some((link) => authorities.some((ca) => link.isIssuedBy(ca) || link.x509.raw.equals(ca.x509.raw)))
  )
    return certificateProblemOf({ code: "UNABLE_TO_GET_ISSUER_CERT_LOCALLY" });
  const lists = context.revocationLists as readonly RevocationList[];
  const named = [...chain, ...presented].filter((link, at) => at === 0 || !link.isRoot);
  return named.some((link) => isRevoked(link, lists))
    ? certificateProblemOf({ code: "CERT_REVOKED" })
    : undefined;
}
