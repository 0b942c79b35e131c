/** Types for TLS. They do not depend on Bun's or Node.js's type declarations, so any code can import them. */

import type { Bytes } from "../../lib/bytes.ts";
import type { TlsRules } from "../../lib/tls-rules.ts";

/** Whether a TLS listener asks clients for a certificate, and whether they must present one. */
export type ClientAuth = "none" | "optional" | "required";

/** An X.509 certificate. */
export interface Certificate {
  /** The common name (CN) of the subject. Undefined unless the subject has exactly one. */
  readonly name: string | undefined;
  /** The user as whom the certificate logs a client in: `name`, unless the port has turned that off. */
  readonly loginName: string | undefined;
  /** The host names and IP addresses for which the certificate was issued, to show in log and error messages. */
  readonly hosts: readonly string[];
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Whether the certificate may be used as a TLS server certificate. */
  readonly isForServers: boolean;
  /**
   * Whether the certificate is valid for authenticating a cluster member. It must name a host, and list both extended key
   * usages, serverAuth and clientAuth. A certificate that lists no usage does not qualify, because many tools create
   * ordinary client certificates without one.
   */
  readonly isForMembers: boolean;
  /** Whether a subject alternative name matches this host name or IP address. The common name never counts (RFC 9525). */
  covers(host: string): boolean;
  /** Whether the certificate, as that of a CA, lets the certificates below it have this extended key usage. */
  permits(usage: "serverAuth" | "clientAuth"): boolean;
}

/** The certificates and settings for one side of a TLS connection. Immutable: a reload creates a new object. */
export interface TlsContext {
  /** The certificates, private key and protocol settings, as options for node:tls. */
  readonly options: {
    readonly cert?: string;
    readonly key?: string;
    readonly ca?: string[];
    readonly crl?: string[];
    readonly allowPartialTrustChain?: true;
    readonly requestCert: boolean;
    readonly minVersion: "TLSv1.2" | "TLSv1.3";
    readonly maxVersion?: "TLSv1.2" | "TLSv1.3";
    readonly ciphers: string;
    readonly secureOptions: number;
  };
  /** The result of `createSecureContext` of node:tls. All connections share it, so the PEM texts are parsed once. */
  readonly secureContext: { readonly context: unknown };
  readonly clientAuth: ClientAuth;
  readonly rules: TlsRules;
  /** If true, outgoing connections do not verify the server's certificate. */
  readonly insecureSkipVerify: boolean;
  /** Our own certificate, which is presented to the peer in the handshake. */
  readonly own: Certificate | undefined;
  /** The CAs that are presented with `own`: its issuer, the issuer of that, and so on. */
  readonly ownIssuers: readonly Certificate[];
  readonly authorities: readonly Certificate[];
  readonly revocationLists: readonly {
    readonly pem: string;
    readonly thisUpdateMs: number;
    readonly nextUpdateMs: number | undefined;
  }[];
}

/** Holds the current `TlsContext`, and replaces it when the TLS files on disk change. */
export interface ReloadableTls {
  /** The current TLS certificates and settings, to use for new connections. */
  readonly context: TlsContext;
  /** Calls `run` each time `context` has been replaced. */
  onChange(run: () => void): void;
  /**
   * Whether a peer's certificate may have become invalid since the handshake, because it was revoked or its CA was removed.
   * If so, the caller must close the connection. A false positive is harmless: the peer reconnects, and the new handshake
   * verifies the certificate.
   */
  isWithdrawn(certificate: Certificate): boolean;
}

/**
 * Why an outgoing TLS handshake failed. `isRefusal` is true for a certificate or protocol error, and false for a lost
 * connection.
 */
export interface HandshakeFailure {
  readonly text: string;
  readonly isRefusal: boolean;
  /** Set if no trusted CA has signed the certificate. */
  readonly isUntrusted?: boolean;
}

/** A second certificate of a port, for the clients that ask for `serverName`. */
export interface NamedContext {
  readonly serverName: string;
  readonly context: TlsContext;
}

/** How many bytes of a new connection `beginsTls` needs to recognize a TLS handshake. */
export const tlsStartBytes = 3;

/**
 * Whether a connection's first bytes start a TLS handshake (1.0 to 1.3). A kvraft handshake cannot be mistaken for TLS: in
 * kvraft's protocol, these bytes would mean a frame of over 65,536 bytes, which is too long for a handshake.
 */
export function beginsTls(bytes: Bytes): boolean {
  return bytes[0] === 0x16 && bytes[1] === 3 && bytes[2]! >= 1 && bytes[2]! <= 4;
}

/** A fatal alert of SSL 3.0: handshake_failure. */
export const ssl3Alert: Bytes = Uint8Array.of(0x15, 3, 0, 0, 2, 2, 40);

/**
 * Whether the first bytes are a hello of SSL 3.0, which HAProxy's `option ssl-hello-chk` sends. Undefined if they are too
 * few. kvraft's own hello can begin alike, so both lengths must agree.
 */
export function beginsSsl3(bytes: Bytes): boolean | undefined {
  if (bytes[0] !== 0x16 || bytes[1] !== 3 || bytes[2] !== 0) return false;
  if (bytes.length < 10) return undefined;
  const lengthAt = (at: number): number => bytes[at]! * 256 + bytes[at + 1]!;
  return lengthAt(5) === 0x100 && lengthAt(3) === lengthAt(7) + 4 && bytes[9] === 3;
}

/** Whether the first bytes of a TLS connection hold its whole first record, whose header of 5 bytes ends with the length. */
export function hasFirstRecord(bytes: Bytes): boolean {
  return bytes.length >= 5 && bytes.length >= 5 + bytes[3]! * 256 + bytes[4]!;
}

/**
 * Checks the other side's certificate by the present TLS files, which may have been reloaded. Returns the reason to close
 * the connection, or undefined if it may stay open.
 */
export function problemOfTrust(
  files: ReloadableTls | undefined,
  certificate: Certificate | undefined,
): string | undefined {
  if (certificate === undefined)
    return files?.context.clientAuth === "required" ? "a certificate is required now" : undefined;
  const { allowedNames, allowedHosts } = files?.context.rules ?? {};
  if (allowedNames?.includes(certificate.name ?? "") === false)
    return "the common name of the certificate is not allowed";
  if (allowedHosts?.some((host) => certificate.covers(host)) === false)
    return "the certificate is for no allowed host";
  return files?.isWithdrawn(certificate) ? "the certificate was revoked, or the CAs have changed" : undefined;
}

/** Whether a certificate was issued for a member's name. That is no host, so it may also stand in the common name. */
export function isNamed(certificate: Certificate, name: string): boolean {
  return certificate.name === name || certificate.covers(name);
}
