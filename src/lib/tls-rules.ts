/** What a port demands of a TLS connection, beyond a certificate of its CA. */
export interface TlsRules {
  /** The other side's certificate must have one of these common names, and be for one of these hosts. */
  readonly allowedNames?: readonly string[];
  readonly allowedHosts?: readonly string[];
  /** Only the entries of the revocation lists count, as in etcd. By default each CA needs a current list of its own. */
  readonly crlCheck?: "entries";
  readonly minVersion?: "1.3";
  readonly maxVersion?: "1.2";
  /** Some of `cipherSuites`. */
  readonly ciphers?: readonly string[];
  /** The common name of a client's certificate does not log it in. */
  readonly certificateLogin?: false;
  /**
   * By default a peer's certificate must be for the name of its member. With `address` it must be for the address from
   * which the peer dials, with `ca` any certificate of the CA will do, and with `none` the peer needs none.
   */
  readonly verify?: "address" | "ca" | "none";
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
