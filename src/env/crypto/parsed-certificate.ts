import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { Certificate, TlsContext } from "./tls.ts";

/** The object identifiers of the extended key usages (RFC 5280, section 4.2.1.12). */
const serverAuth = "1.3.6.1.5.5.7.3.1";
const clientAuth = "1.3.6.1.5.5.7.3.2";

/** Implements `Certificate` by wrapping an `X509Certificate` of node:crypto. */
export class ParsedCertificate implements Certificate {
  readonly x509: X509Certificate;
  /** The TLS settings with which a handshake verified this certificate. Undefined if it was loaded from a file. */
  readonly verifiedBy: TlsContext | undefined;

  constructor(x509: X509Certificate, verifiedBy?: TlsContext) {
    this.x509 = x509;
    this.verifiedBy = verifiedBy;
  }

  get name(): string | undefined {
    // Use the parsed subject. Searching the string `x509.subject` is unsafe, because another field could contain "CN=".
    const name: unknown = this.x509.toLegacyObject().subject?.CN;
    return typeof name === "string" && name !== "" ? name : undefined;
  }

  get hosts(): readonly string[] {
    const names = this.x509.subjectAltName?.split(", ") ?? [];
    return names.flatMap((name) => /^(?:DNS|IP Address):(.*)$/.exec(name)?.[1] ?? []);
  }

  get notBeforeMs(): number {
    return Date.parse(this.x509.validFrom);
  }

  get notAfterMs(): number {
    return Date.parse(this.x509.validTo);
  }

  get isForServers(): boolean {
    return this.hosts.length > 0 && (this.#usages?.includes(serverAuth) ?? true);
  }

  get isForMembers(): boolean {
    return this.hosts.length > 0 && [serverAuth, clientAuth].every((usage) => this.#usages?.includes(usage));
  }

  covers(name: string): boolean {
    try {
      if (isIP(name) !== 0) return this.x509.checkIP(name) !== undefined;
      return name === this.name || this.x509.checkHost(name, { subject: "never" }) !== undefined;
    } catch {
      return false; // The runtime throws for a malformed name, and a peer chooses the name.
    }
  }

  /** The extended key usages. Undefined if the certificate lacks that extension: TLS then permits every usage. */
  get #usages(): readonly string[] | undefined {
    return this.x509.keyUsage;
  }
}

/** Returns the PEM blocks with this label, such as `CERTIFICATE`. Returns an empty array if any of them is truncated. */
export function pemBlocks(text: string, label: string): string[] {
  const blocks = text.match(new RegExp(`-----BEGIN ${label}-----[^-]+-----END ${label}-----`, "g")) ?? [];
  return blocks.length === text.split(`-----BEGIN ${label}-----`).length - 1 ? blocks : [];
}
