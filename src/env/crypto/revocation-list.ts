/**
 * The dates and entries of a revocation list (RFC 5280, section 5.1), which the runtime does not tell. The library for
 * X.509 is not part of the package, and takes seconds for a large list.
 *
 *     list    := (version?, algorithm, issuer, thisUpdate, nextUpdate?, entries?, extensions?), algorithm, signature
 *     entries := (serial number, date, extensions?)*
 */
import { type DerValue, signedFieldsOf, valuesIn } from "./der.ts";
import type { ParsedCertificate } from "./parsed-certificate.ts";

const tags = { integer: 0x02, utcTime: 0x17, generalizedTime: 0x18, sequence: 0x30 } as const;

export class RevocationList {
  readonly pem: string;
  readonly thisUpdateMs: number;
  readonly nextUpdateMs: number | undefined;
  readonly #issuer: Buffer;
  readonly #serials: ReadonlySet<string>;

  /** Parses a PEM revocation list without validating it, so the runtime must have accepted `pem` already. */
  constructor(pem: string) {
    this.pem = pem;
    const [, issuer, thisUpdate, ...rest] = signedFieldsOf(
      Buffer.from(pem.split("-----")[2]!, "base64"),
    ).filter(({ tag }) => tag !== tags.integer);
    this.#issuer = issuer!.content;
    this.thisUpdateMs = timeOf(thisUpdate)!;
    this.nextUpdateMs = timeOf(rest[0]);
    const entries = rest
      .filter(({ tag }) => tag === tags.sequence)
      .flatMap(({ content }) => valuesIn(content));
    this.#serials = new Set(entries.map(({ content }) => serialOf(valuesIn(content))));
  }

  hasSerialOf({ x509 }: ParsedCertificate): boolean {
    return this.#serials.has(serialOf(signedFieldsOf(x509.raw)));
  }

  isFromIssuerOf({ x509 }: ParsedCertificate): boolean {
    const [, issuer] = signedFieldsOf(x509.raw).filter(({ tag }) => tag === tags.sequence);
    return issuer!.content.equals(this.#issuer);
  }
}

/** A certificate whose CA has no list of its own is looked up in all lists, as in etcd. */
export function isRevoked(certificate: ParsedCertificate, lists: readonly RevocationList[]): boolean {
  const own = lists.filter((list) => list.isFromIssuerOf(certificate));
  return (own.length > 0 ? own : lists).some((list) => list.hasSerialOf(certificate));
}

function serialOf(fields: readonly DerValue[]): string {
  return fields
    .find(({ tag }) => tag === tags.integer)!
    .content.toString("hex")
    .replace(/^0+/, "");
}

function timeOf(value: DerValue | undefined): number | undefined {
  if (value?.tag !== tags.utcTime && value?.tag !== tags.generalizedTime) return undefined;
  const text = value.content.toString("latin1");
  const century = value.tag === tags.generalizedTime ? "" : text < "50" ? "20" : "19";
  return Date.parse((century + text).replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)/, "$1-$2-$3T$4:$5:"));
}
