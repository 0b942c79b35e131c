import type { Certificate } from "../../env/tls.ts";
import { parseAddress } from "../../lib/address.ts";
import type { Profile } from "../../replica/members/profile.ts";
import { printable } from "../../rpc/printable.ts";

/**
 * Returns why the holder of `certificate` may not act as `member`, or undefined. The certificate must have the name of the
 * member. A member without a name is known by its host.
 */
export function problemOfName(certificate: Certificate, member: Profile): string | undefined {
  const name = member.name ?? parseAddress(member.address)?.host ?? "";
  if (certificate.covers(name)) return undefined;
  return printable(
    `the certificate is for ${certificate.hosts.join(", ")}, and the member is known as ${name}; ` +
      "issue a certificate that has this name, too",
  );
}
