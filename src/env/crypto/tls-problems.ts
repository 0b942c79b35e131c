import { messageOf } from "../../lib/error.ts";
import { codeOf } from "../error-code.ts";
import type { HandshakeFailure } from "./tls.ts";

const unknownCa = "is not signed by a trusted CA; check that both sides use the same CA";
const unknownIssuer = `${unknownCa}, and that its file has the intermediate CAs, if any`;

/** Error texts by OpenSSL or BoringSSL error code. Each completes a sentence that begins with "the certificate". */
const certificateProblems: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "has expired, or its CA has; issue a new one",
  CERT_NOT_YET_VALID: "is not valid yet, or its CA is not; check the clocks of both machines",
  CERT_REVOKED: "is revoked; issue a new one",
  DEPTH_ZERO_SELF_SIGNED_CERT: "is self-signed; use one that a trusted CA has signed",
  SELF_SIGNED_CERT_IN_CHAIN: unknownCa,
  UNABLE_TO_GET_ISSUER_CERT:
    "is signed by a CA that is trusted without its root; add the root CA to the trusted CAs",
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: unknownIssuer,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: unknownIssuer,
  CERT_SIGNATURE_FAILURE: unknownCa,
  INVALID_PURPOSE:
    "was issued for another purpose; a server needs a server certificate, a client a client certificate",
  UNABLE_TO_GET_CRL:
    "is not signed by a trusted CA, or the file crl has no revocation list of its CA; with crl, add the root CA to the " +
    "trusted CAs, and give a list of each CA of the chain",
  CRL_HAS_EXPIRED: "cannot be checked, because the revocation list has expired; renew the file crl",
};

/** Explains a certificate verification error. The result completes a sentence that begins with "the certificate". */
export function certificateProblemOf(error: unknown): string {
  return certificateProblems[codeOf(error) ?? ""] ?? `cannot be verified: ${messageOf(error)}`;
}

/** Converts the error from a failed TLS handshake with the server `host` into a readable explanation. */
export function handshakeFailureOf(error: unknown, host: string): HandshakeFailure {
  const code = codeOf(error) ?? "";
  if (isHangUp(error)) return { text: "it closed the connection during the TLS handshake", isRefusal: false };
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") return otherHostFailure(host);
  if (code in certificateProblems)
    return {
      text: `its certificate ${certificateProblemOf(error)}`,
      isRefusal: true,
      isUntrusted: certificateProblems[code]!.startsWith(unknownCa),
    };
  if (/wrong.version.number/i.test(`${code} ${messageOf(error)}`))
    return { text: "it does not use TLS on this port; turn TLS on there, or off here", isRefusal: true };
  return { text: protocolProblemOf(error), isRefusal: true };
}

/** The failure for a trusted certificate that was issued for other hosts. */
export function otherHostFailure(host: string): HandshakeFailure {
  const advice =
    "dial a name that the certificate has as a subject alternative name, or issue a new one; a secure server takes " +
    "further names in certificateHosts";
  return { text: `its certificate is not for ${host}; ${advice}`, isRefusal: true };
}

/** Describes a handshake that has failed before any certificate was checked. */
export function protocolProblemOf(error: unknown): string {
  if (isHangUp(error))
    return "the other side gave up the TLS handshake; it may not trust the certificate of this server";
  if (/unsupported.protocol|protocol.version/i.test(`${codeOf(error)} ${messageOf(error)}`))
    return "the other side uses a version of TLS before 1.2; upgrade it";
  return `the TLS handshake failed: ${messageOf(error).trim()}`;
}

function isHangUp(error: unknown): boolean {
  return !error || ["ECONNRESET", "EPIPE", "ETIMEDOUT"].includes(codeOf(error) ?? "");
}
