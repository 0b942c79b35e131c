/** The types of TLS. They name nothing of Bun or Node.js, so that every room and every user of the library can use them. */
import type { Bytes } from "../lib/bytes.ts";

/** Whether a listener asks for a certificate, and whether it refuses a connection without one. */
export type ClientAuth = "none" | "optional" | "required";

/** An X.509 certificate. */
export interface Certificate {
  /** The common name (CN) of the subject. Undefined unless the subject has exactly one. */
  readonly name: string | undefined;
  /** The host names and IP addresses of the certificate, for messages. */
  readonly hosts: readonly string[];
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Whether a server may use the certificate. False for the certificate of a client. */
  readonly isForServers: boolean;
  /** Whether the certificate may be shown by the side that dials. */
  readonly isForClients: boolean;
  /** Whether the certificate was issued for this host name, IP address or name of a member. */
  covers(name: string): boolean;
}

/** The certificates and rules of one side of a TLS connection. A context never changes. */
export interface TlsContext {
  /** The PEM texts, in the form that node:tls takes. */
  readonly options: {
    readonly cert?: string;
    readonly key?: string;
    readonly ca?: string[];
    readonly crl?: string[];
    readonly requestCert: boolean;
    readonly minVersion: "TLSv1.2";
    readonly ciphers: string;
    readonly secureOptions: number;
  };
  /** The result of `createSecureContext` of node:tls. All connections share it, so the PEM texts are parsed once. */
  readonly secureContext: { readonly context: unknown };
  readonly clientAuth: ClientAuth;
  /** Whether a dial accepts every certificate. */
  readonly insecureSkipVerify: boolean;
  /** The certificate that this side shows. */
  readonly own: Certificate | undefined;
  readonly authorities: readonly Certificate[];
}

/** A `TlsContext` that is replaced when its files change. */
export interface ReloadableTls {
  /** The context for the next connection. */
  readonly context: TlsContext;
  /** Calls `run` after each replacement of the context. */
  onChange(run: () => void): void;
  /**
   * Whether the certificate of an open connection may have been revoked, or its CA removed, since its handshake. Close
   * such a connection. The answer errs towards true: the next handshake decides.
   */
  isWithdrawn(certificate: Certificate): boolean;
}

/** Why a TLS handshake of a dial has failed. `isRefusal` is false when only the connection broke. */
export interface HandshakeFailure {
  readonly text: string;
  readonly isRefusal: boolean;
}

/** `beginsTls` needs this many bytes. */
export const tlsStartBytes = 3;

/**
 * Whether these first bytes of a connection are a handshake record of TLS 1.0 to 1.3. No first frame of kvraft begins
 * like that: its length would be over 65,536 bytes.
 */
export function beginsTls(bytes: Bytes): boolean {
  return bytes[0] === 0x16 && bytes[1] === 3 && bytes[2]! >= 1 && bytes[2]! <= 4;
}

/** Returns why an open connection with this certificate must end after a reload, or undefined. */
export function problemOfTrust(
  files: ReloadableTls | undefined,
  certificate: Certificate | undefined,
): string | undefined {
  if (certificate === undefined)
    return files?.context.clientAuth === "required" ? "a certificate is required now" : undefined;
  return files?.isWithdrawn(certificate) ? "the certificate was revoked, or the CAs have changed" : undefined;
}
