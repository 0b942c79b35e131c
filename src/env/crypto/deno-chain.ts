/**
 * Verifies a server's chain a second time on Deno. If Deno cannot parse a presented certificate, as with X.509 version 1,
 * it only compares the issuers' names with the CAs that the program has given to node:tls.
 */
import { nodeCrypto, nodeTls } from "../node-modules.ts";
import { signedFieldsOf } from "./der.ts";
import { ParsedCertificate } from "./parsed-certificate.ts";
import { presentedMax } from "./presented-chain.ts";
import type { TlsContext } from "./tls.ts";
import { isSignedBy } from "./web-signature.ts";

/** Resolves with the code that Node.js would give to the fault of a chain that Deno has accepted. */
export async function chainFaultOf(
  presented: readonly ParsedCertificate[],
  context: TlsContext,
): Promise<string | undefined> {
  const given = context.authorities as readonly ParsedCertificate[];
  const authorities = given.length > 0 ? given : defaultAuthorities();
  // A program cannot see the CAs of --cert and DENO_CERT. Deno verifies the chains that end at these in full.
  if (given.length === 0 && !mayName(presented, authorities)) return undefined;
  const [leaf, ...others] = presented;
  const issuers = others.filter(({ x509 }) => x509.ca).sort((a, b) => b.notAfterMs - a.notAfterMs);
  const links = leaf && (await chainOf(leaf, issuers, authorities));
  if (links === undefined) return "UNABLE_TO_GET_ISSUER_CERT_LOCALLY";
  const nowMs = Date.now();
  if (links.some(({ notAfterMs }) => notAfterMs < nowMs)) return "CERT_HAS_EXPIRED";
  if (links.some(({ notBeforeMs }) => notBeforeMs > nowMs)) return "CERT_NOT_YET_VALID";
  return links.every((link) => link.permits("serverAuth")) ? undefined : "INVALID_PURPOSE";
}

/** Returns the certificates from `link` up to one that an authority vouches for. */
async function chainOf(
  link: ParsedCertificate,
  issuers: readonly ParsedCertificate[],
  authorities: readonly ParsedCertificate[],
): Promise<ParsedCertificate[] | undefined> {
  const isIssuer = async ({ x509 }: ParsedCertificate) =>
    Boolean(link.x509.checkIssued(x509)) && (await isSignedBy(link.x509, x509));
  for (const ca of authorities) if (link.x509.raw.equals(ca.x509.raw) || (await isIssuer(ca))) return [link];
  for (const issuer of issuers) {
    if (!(await isIssuer(issuer))) continue;
    const others = issuers.filter((other) => other !== issuer);
    const above = await chainOf(issuer, others, authorities);
    return above && [link, ...above];
  }
  return undefined;
}

/**
 * Whether a certificate of the peer may name one of the authorities as its issuer. It searches the raw bytes, because a
 * forger could make two parsers disagree about the issuer.
 */
function mayName(
  presented: readonly ParsedCertificate[],
  authorities: readonly ParsedCertificate[],
): boolean {
  if (presented.length >= presentedMax) return true;
  return authorities.map(subjectOf).some((name) => presented.some(({ x509 }) => x509.raw.includes(name)));
}

/** The subject is the fifth field after the optional version (RFC 5280, section 4.1). */
function subjectOf({ x509 }: ParsedCertificate): Buffer {
  const versionTag = 0xa0;
  return signedFieldsOf(x509.raw).filter(({ tag }) => tag !== versionTag)[4]!.content;
}

let parsedDefaults = new Map<string, ParsedCertificate>();

/** Asks each time, because `setDefaultCACertificates` replaces the list. */
function defaultAuthorities(): ParsedCertificate[] {
  const parse = (pem: string) => new ParsedCertificate(new (nodeCrypto().X509Certificate)(pem));
  const pems = nodeTls().getCACertificates("default");
  parsedDefaults = new Map(pems.map((pem) => [pem, parsedDefaults.get(pem) ?? parse(pem)]));
  return [...parsedDefaults.values()];
}
