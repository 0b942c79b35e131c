/** What a port demands of a TLS connection, beyond a certificate of its CA. */
export interface TlsRules {
  /** The other side's certificate must have one of these common names, and be for one of these hosts. */
  readonly allowedNames?: readonly string[];
  readonly allowedHosts?: readonly string[];
  /** With `strict`, each CA needs a current revocation list of its own. Otherwise only the entries count, as in etcd. */
  readonly crlCheck?: "strict" | "entries";
  readonly minVersion?: "1.2" | "1.3";
  readonly maxVersion?: "1.2" | "1.3";
  /** Some of `cipherSuites`. */
  readonly ciphers?: readonly string[];
  /** Whether the common name of a client's certificate logs it in. */
  readonly certificateLogin?: boolean;
  /**
   * With `name`, a peer's certificate must be for the name of its member. With `address` it must be for the address from
   * which the peer dials, with `ca` any certificate of the CA will do, and with `none` the peer needs none.
   */
  readonly verify?: "name" | "address" | "ca" | "none";
}

/** The table of settings takes these defaults from here, because clients need them without the table. */
export const defaultTlsRules = {
  crlCheck: "strict",
  minVersion: "1.2",
  maxVersion: "1.3",
  certificateLogin: true,
  verify: "name",
} as const;

type FullTlsRules = TlsRules & Required<Pick<TlsRules, keyof typeof defaultTlsRules>>;

export function fullTlsRules(given: TlsRules | undefined): FullTlsRules {
  return { ...defaultTlsRules, ...given };
}

/**
 * The cipher suites for TLS 1.2, by their names at IANA and in OpenSSL: only those with forward secrecy and authenticated
 * encryption, as in TLS 1.3.
 */
export const cipherSuites: ReadonlyMap<string, string> = new Map(
  Object.entries({
    AES_128_GCM_SHA256: "AES128-GCM-SHA256",
    AES_256_GCM_SHA384: "AES256-GCM-SHA384",
    CHACHA20_POLY1305_SHA256: "CHACHA20-POLY1305",
  }).flatMap(([iana, openSsl]) =>
    ["ECDSA", "RSA"].map((key) => [`TLS_ECDHE_${key}_WITH_${iana}`, `ECDHE-${key}-${openSsl}`] as const),
  ),
);
