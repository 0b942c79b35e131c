import { parseAddress } from "../../address/address.ts";
import { type Certificate, isNamed } from "../../env/crypto/tls.ts";
import type { Profile } from "../../replica/members/profile.ts";
import { printable } from "../../rpc/printable.ts";

/**
 * Checks that `certificate` was issued for the member's name, or for its host if the member has no name. Returns an error
 * message, or undefined if it matches.
 */
export function problemOfName(certificate: Certificate, member: Profile): string | undefined {
  const name = member.name ?? parseAddress(member.address)?.host ?? "";
  if (member.name === undefined ? certificate.covers(name) : isNamed(certificate, name)) return undefined;
  return printable(
    `the certificate is for ${certificate.hosts.join(", ")}, and the member is known as ${name}; ` +
      "issue a certificate that has this name, too",
  );
}
