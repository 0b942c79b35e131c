import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { cipherSuites, fullTlsRules, type TlsRules } from "../../lib/tls-rules.ts";
import { readGivenFile } from "../disk/read-given-file.ts";
import { nodeCrypto, nodeTls } from "../node-modules.ts";
import { ParsedCertificate, pemBlocks } from "./parsed-certificate.ts";
import { isRevoked, RevocationList } from "./revocation-list.ts";
import type { Certificate, ClientAuth, ReloadableTls, TlsContext } from "./tls.ts";

const nouns = { cert: "certificate", key: "private key", ca: "CA", crl: "revocation list" } as const;
type Part = keyof typeof nouns;
const parts = Object.keys(nouns) as Part[];
type Texts = { readonly [Key in Part]?: string };

/** The TLS settings to load. `cert`, `key`, `ca` and `crl` are each the path of a PEM file, or the PEM text itself. */
export type TlsSources = { readonly [Key in Part]?: string | Bytes | undefined } & {
  readonly clientAuth?: ClientAuth;
  readonly rules?: TlsRules;
  readonly insecureSkipVerify?: boolean | undefined;
};

/** Returns why this side cannot use its certificate with these CAs above it, or undefined if it can. */
type CheckOfOwn = (own: Certificate, issuers: readonly Certificate[]) => string | undefined;

/** The maximum size of a PEM file in bytes: enough for a revocation list of 50,000 certificates. */
export const pemBytesMax = 4 * 1024 * 1024;

/** Loads a `TlsContext` from PEM files. `reload` replaces it if the files have changed. */
export class TlsFiles implements ReloadableTls {
  context: TlsContext;
  /** The PEM files and TLS settings to load. A change takes effect at the next `reload`. */
  sources: TlsSources;
  readonly #problemOf: CheckOfOwn;
  readonly #listeners: (() => void)[] = [];
  #texts: Texts;

  /**
   * Loads the PEM files. Throws a KvraftError (CONFIG) if one is unusable. `problemOf` is an extra check of this side's own
   * certificate, which runs now and whenever `reload` loads changed files. It returns an error text, or undefined to accept
   * the certificate.
   */
  constructor(sources: TlsSources, problemOf: CheckOfOwn = () => undefined) {
    this.sources = sources;
    this.#problemOf = problemOf;
    this.#texts = this.#read();
    this.context = this.#contextOf(this.#texts);
  }

  /**
   * Rereads the PEM files, and returns whether they have changed. If one is unusable, throws and keeps the old `context`.
   */
  reload(): boolean {
    const texts = this.#read();
    const isSameRule =
      (this.sources.clientAuth ?? "none") === this.context.clientAuth &&
      JSON.stringify(fullTlsRules(this.sources.rules)) === JSON.stringify(this.context.rules);
    if (isSameRule && parts.every((part) => texts[part] === this.#texts[part])) return false;
    this.context = this.#contextOf(texts);
    this.#texts = texts;
    for (const run of this.#listeners) run();
    return true;
  }

  onChange(run: () => void): void {
    this.#listeners.push(run);
  }

  isWithdrawn(certificate: Certificate): boolean {
    const leaf = certificate as ParsedCertificate;
    const { verifiedBy } = leaf;
    if (verifiedBy === this.context) return false;
    if (verifiedBy?.rules.certificateLogin !== this.context.rules.certificateLogin) return true;
    const { ca = [] } = this.context.options;
    const lists = this.context.revocationLists as readonly RevocationList[];
    const before = verifiedBy?.options;
    const hasAllCas = before?.ca?.every((block) => ca.includes(block)) === true;
    if (hasAllCas && lists.every(({ pem }) => verifiedBy?.revocationLists.some((list) => list.pem === pem)))
      return false;
    const authorities = this.context.authorities as readonly ParsedCertificate[];
    // The CAs that the other side has presented are not kept. So if the trusted CAs do not complete the chain,
    // only a new handshake can check it.
    const chain = [leaf, ...leaf.issuersAmong(authorities)];
    if (chain.length === 1 || !chain.at(-1)!.isRoot) return true;
    return chain.slice(0, -1).some((each) => isRevoked(each, lists));
  }

  #read(): Texts {
    const texts: { [Key in Part]?: string } = {};
    for (const part of parts) {
      const source = this.sources[part];
      if (source === undefined) continue;
      const path = pathOf(source);
      const content =
        path === undefined ? source : this.#attempt(part, () => readGivenFile(path, pemBytesMax));
      if (content === undefined) throw this.#unusable(part, "there is no such file");
      texts[part] = typeof content === "string" ? content : textOf(part, content);
    }
    return texts;
  }

  #contextOf({ cert, key, ca, crl }: Texts): TlsContext {
    const { clientAuth = "none", insecureSkipVerify = false } = this.sources;
    const rules = fullTlsRules(this.sources.rules);
    const [own, ...presented] = this.#ownOf(cert, key);
    const authorities = ca === undefined ? [] : this.#certificatesOf("ca", ca);
    // The intermediate CAs to send with our certificate. One is omitted if the trusted CAs have a copy that expires later.
    const ownIssuers =
      own?.issuersAmong([...presented, ...authorities]).filter((each) => presented.includes(each)) ?? [];
    const problem = own && this.#problemOf(own, ownIssuers);
    if (problem !== undefined) throw this.#unusable("cert", problem);
    const isStrict = crl !== undefined && rules.crlCheck === "strict";
    // Any CA can be the anchor of trust (RFC 5280, section 6.1.1), but by default the runtime accepts only a root.
    // With revocation lists it needs the root anyway: it refuses an anchor whose own revocation it cannot check.
    const isPartial =
      !isStrict && authorities.some((each) => !(each.issuersAmong(authorities).at(-1) ?? each).isRoot);
    const lists = crl === undefined ? undefined : this.#blocksOf("crl", crl, "X509 CRL");
    if (lists !== undefined) this.#attempt("crl", () => nodeTls().createSecureContext({ crl: lists }));
    const revocationLists = this.#attempt("crl", () =>
      (lists ?? []).map((block) => new RevocationList(block)),
    );
    const options: TlsContext["options"] = {
      ...(cert !== undefined && key !== undefined && { cert, key }),
      ...(ca !== undefined && { ca: pemBlocks(ca, "CERTIFICATE") }),
      ...(isStrict && lists && { crl: lists }),
      ...(isPartial && { allowPartialTrustChain: true }),
      requestCert: clientAuth !== "none",
      minVersion: `TLSv${rules.minVersion}`,
      maxVersion: `TLSv${rules.maxVersion}`,
      ciphers: (rules.ciphers ?? [...cipherSuites.keys()]).map((name) => cipherSuites.get(name)).join(":"),
      // Disable TLS session tickets: a resumed session would skip verifying a certificate that may have expired since.
      secureOptions: nodeCrypto().constants.SSL_OP_NO_TICKET,
    };
    const secureContext = this.#attempt("cert", () => nodeTls().createSecureContext(options));
    return {
      options,
      secureContext,
      clientAuth,
      rules,
      insecureSkipVerify,
      own,
      ownIssuers,
      authorities,
      revocationLists,
    };
  }

  /** Returns this side's certificate, and after it the other certificates of its file. */
  #ownOf(cert: string | undefined, key: string | undefined): ParsedCertificate[] {
    if (cert === undefined && key === undefined) return [];
    if (cert === undefined) throw this.#unusable("key", "its certificate is missing; give both");
    if (key === undefined) throw this.#unusable("cert", "its private key is missing; give both");
    const all = this.#certificatesOf("cert", cert);
    if (!key.includes("PRIVATE KEY-----") || key.includes("ENCRYPTED"))
      throw this.#unusable("key", "wanted a PEM block PRIVATE KEY without a passphrase");
    if (!this.#attempt("key", () => all[0]!.x509.checkPrivateKey(nodeCrypto().createPrivateKey(key))))
      throw this.#unusable("key", `it does not belong to ${this.titleOf("cert")}`);
    return all;
  }

  #certificatesOf(part: Part, text: string): ParsedCertificate[] {
    const { X509Certificate } = nodeCrypto();
    return this.#blocksOf(part, text, "CERTIFICATE").map((block) =>
      this.#attempt(part, () => new ParsedCertificate(new X509Certificate(block))),
    );
  }

  #blocksOf(part: Part, text: string, label: string): string[] {
    const blocks = pemBlocks(text, label);
    if (blocks.length > 0) return blocks;
    throw this.#unusable(part, `wanted complete PEM blocks that begin with -----BEGIN ${label}-----`);
  }

  #attempt<T>(part: Part, run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw this.#unusable(part, messageOf(error).replace(/^Cannot read ".*?": /, ""));
    }
  }

  #unusable(part: Part, why: string): KvraftError {
    return new KvraftError("CONFIG", `Cannot use ${this.titleOf(part)}: ${why}`);
  }

  /** Names a file for a message. */
  titleOf(part: Part): string {
    const path = pathOf(this.sources[part]);
    return path === undefined ? `the given ${nouns[part]}` : `the ${nouns[part]} ${JSON.stringify(path)}`;
  }
}

/**
 * Returns `source` if it is a file path, otherwise undefined. Text that looks like PEM or long base64 does not count as a
 * path. Such text may be a private key, and error messages print paths.
 */
function pathOf(source: string | Bytes | undefined): string | undefined {
  return typeof source === "string" && !/-----|\n|^[\w+/=]{150,}$/.test(source) ? source : undefined;
}

/** etcd reads its revocation list in DER, which begins with a sequence of more than 127 bytes. */
function textOf(part: Part, content: Bytes): string {
  if (part !== "crl" || content[0] !== 0x30 || !(content[1]! > 0x80)) return fromUtf8(content);
  const lines = Buffer.from(content)
    .toString("base64")
    .match(/.{1,64}/g)!;
  return ["-----BEGIN X509 CRL-----", ...lines, "-----END X509 CRL-----\n"].join("\n");
}
