import type { X509Certificate } from "node:crypto";
import { canonicalHost, isIp, withoutFinalDot } from "../../address/address.ts";
import { signedFieldsOf, valuesIn } from "./der.ts";
import type { Certificate, TlsContext } from "./tls.ts";

/** The object identifiers of the extended key usages (RFC 5280, section 4.2.1.12), and of their extension, in DER. */
const usages = { serverAuth: "2b06010505070301", clientAuth: "2b06010505070302" } as const;
const usagesExtension = "551d25";
const extensionsTag = 0xa3;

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

  get loginName(): string | undefined {
    return this.verifiedBy?.rules.certificateLogin === false ? undefined : this.name;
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
    return this.hosts.length > 0 && this.permits("serverAuth");
  }

  get isForMembers(): boolean {
    return this.hosts.length > 0 && Object.values(usages).every((usage) => this.#usages?.includes(usage));
  }

  covers(host: string): boolean {
    if (!isIp(host)) return this.#coversName(withoutFinalDot(host).toLowerCase());
    try {
      return this.x509.checkIP(certifiedIp(host)) !== undefined;
    } catch {
      return false; // The runtime throws for a malformed name, and a peer chooses the name.
    }
  }

  permits(usage: keyof typeof usages): boolean {
    return this.#usages?.includes(usages[usage]) ?? true;
  }

  isIssuedBy({ x509 }: ParsedCertificate): boolean {
    try {
      return Boolean(this.x509.checkIssued(x509)) && this.x509.verify(x509.publicKey);
    } catch {
      return false; // Deno throws for a key of P-521.
    }
  }

  /** Whether the certificate is the end of its chain, because it names itself as its issuer. */
  get isRoot(): boolean {
    return Boolean(this.x509.checkIssued(this.x509));
  }

  /** Returns the chain above this certificate, as far as `candidates` have it. Prefers issuers that end later. */
  issuersAmong(candidates: readonly ParsedCertificate[]): ParsedCertificate[] {
    if (this.isRoot) return [];
    const others = candidates.filter((candidate) => candidate !== this);
    const [issuer] = others
      .filter((other) => this.isIssuedBy(other))
      .sort((a, b) => b.notAfterMs - a.notAfterMs);
    return issuer === undefined ? [] : [issuer, ...issuer.issuersAmong(others)];
  }

  /**
   * Deno's `checkHost` accepts a common name, and no wildcard. As in OpenSSL, a wildcard is the whole first label, and at
   * least two labels follow it.
   */
  #coversName(name: string): boolean {
    const wildcard = name.replace(/^[a-z\d-]+(?=(\.[^.]+){2,}$)/, "*");
    return this.hosts.some(
      // Deno does not escape a comma in the list of names, so look for the name's own encoding too.
      (each) => [name, wildcard].includes(each.toLowerCase()) && this.x509.raw.includes(dnsNameOf(each)),
    );
  }

  /** The extended key usages. Undefined if the certificate lacks that extension: TLS then permits every usage. */
  get #usages(): readonly string[] | undefined {
    // On Deno, `x509.keyUsage` has the plain key usages instead.
    const extensions = signedFieldsOf(this.x509.raw).find(({ tag }) => tag === extensionsTag);
    const fields = valuesIn(extensions ? valuesIn(extensions.content)[0]!.content : Buffer.alloc(0))
      .map(({ content }) => valuesIn(content))
      .find(([id]) => id!.content.toString("hex") === usagesExtension);
    if (fields === undefined) return undefined;
    const [list] = valuesIn(fields.at(-1)!.content);
    return valuesIn(list!.content).map(({ content }) => content.toString("hex"));
  }
}

/** Returns the DER encoding of a dNSName (RFC 5280, section 4.2.1.6). */
function dnsNameOf(name: string): Buffer {
  return Buffer.from([0x82, ...(name.length < 0x80 ? [] : [0x81]), name.length, ...Buffer.from(name)]);
}

/** Returns an IP address as a certificate can hold it: without a zone, and IPv6 only in hexadecimal groups. */
export function certifiedIp(ip: string): string {
  const plain = canonicalHost(ip).replace(/%.*/, "");
  const group = (high: string, low: string) => (Number(high) * 256 + Number(low)).toString(16);
  return plain.replace(/:(\d+)\.(\d+)\.(\d+)\.(\d+)$/, (_, a, b, c, d) => `:${group(a, b)}:${group(c, d)}`);
}

/** Returns the PEM blocks with this label, such as `CERTIFICATE`. Returns an empty array if any of them is truncated. */
export function pemBlocks(text: string, label: string): string[] {
  const blocks = text.match(new RegExp(`-----BEGIN ${label}-----[^-]+-----END ${label}-----`, "g")) ?? [];
  return blocks.length === text.split(`-----BEGIN ${label}-----`).length - 1 ? blocks : [];
}
