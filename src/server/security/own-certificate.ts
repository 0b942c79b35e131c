/** Checks a server's own certificate and its chain, so that the operator hears of a fault before others refuse it. */

import { isHost } from "../../address/address.ts";
import { type Certificate, isNamed } from "../../env/crypto/tls.ts";
import { printable } from "../../rpc/printable.ts";

export function problemOfOwn(
  own: Certificate,
  issuers: readonly Certificate[],
  nowMs: number,
): string | undefined {
  for (const each of [own, ...issuers]) {
    const title = each === own ? "it" : titleOfIssuer(each);
    if (nowMs > each.notAfterMs)
      return `${title} has expired at ${formatValidityTime(each.notAfterMs)}; issue a new one`;
    if (nowMs < each.notBeforeMs)
      return `${title} is not valid before ${formatValidityTime(each.notBeforeMs)}; check the clock of this machine`;
  }
  if (own.isForServers) return problemOfUsage(issuers, "serverAuth");
  return 'it is for a client, or names no host (subjectAltName); make one with "kvraft cert server"';
}

export function problemAsPeer(
  own: Certificate,
  issuers: readonly Certificate[],
  host: string,
  name: string | undefined,
): string | undefined {
  const advice = `make one with "kvraft cert server ${name === undefined ? host : `${name} ${host}`}"`;
  if (!own.isForMembers)
    return `members dial each other, so it must list the usages serverAuth and clientAuth; ${advice}`;
  const lacks = (missing: string) => `it is for ${own.hosts.join(", ")}, not for ${missing}`;
  if (name !== undefined && !isNamed(own, name)) return `${lacks(name)}; ${advice}`;
  if (own.covers(host)) return problemOfUsage(issuers, "clientAuth");
  return `${lacks(host)}${own.name === host ? ", which is only its common name" : ""}; ${advice}`;
}

/**
 * Returns a warning for each host name that the server's certificate does not cover. These are no errors, because clients
 * may dial other names.
 */
export function warningsOfHosts(own: Certificate, host: string): string[] {
  const { name = "" } = own;
  const refused = `The certificate of tls is not for ${host}: clients that dial this address refuse it`;
  const warnings = own.covers(host) ? [] : [refused];
  // Some TLS libraries accept the common name of a certificate without host names, so clients may be used to dialling it.
  const hasOnlyIps = own.hosts.every((each) => /^[\d.]+$|:/.test(each));
  if (isHost(name) && !own.covers(name) && (hasOnlyIps || name === host))
    warnings.push(
      `The certificate of tls has ${name} only as its common name: clients that dial this name refuse it; ` +
        "issue one that has it as a subject alternative name",
    );
  return warnings;
}

export function formatValidityTime(ms: number): string {
  return new Date(ms).toISOString();
}

function problemOfUsage(
  issuers: readonly Certificate[],
  usage: "serverAuth" | "clientAuth",
): string | undefined {
  const narrow = issuers.find((issuer) => !issuer.permits(usage));
  return narrow && `${titleOfIssuer(narrow)} does not permit the usage ${usage}; use another CA`;
}

function titleOfIssuer({ name }: Certificate): string {
  return name === undefined ? "a CA in its file" : printable(`its CA ${JSON.stringify(name)}`);
}
