import type { DerivedCa } from "../../env/crypto/derived-ca.ts";
import type { HmacKey } from "../../env/crypto/hmac-key.ts";
import { TlsFiles } from "../../env/crypto/tls-files.ts";
import type { DialCredentials } from "../../rpc/dial-credentials.ts";
import { keyHolderServerName } from "../../rpc/key-proof.ts";
import type { ClusterKeyFiles } from "./cluster-key-files.ts";

/** The TLS of a secure cluster, whose certificates follow from its keys. */
export class DerivedTls {
  readonly #keys: ClusterKeyFiles;
  #derivedFrom: readonly HmacKey[] | undefined;
  #authorities: readonly DerivedCa[] = [];
  #dialling: TlsFiles | undefined;

  constructor(keys: ClusterKeyFiles) {
    this.#keys = keys;
  }

  /** The certificates of the CAs of all keys, as PEM text. */
  get ca(): string {
    return this.#present.map(({ cert }) => cert).join("");
  }

  /** Like `ca`, with the same bytes each time. */
  exportCa(): string {
    return this.#present.map((authority) => authority.exportCert()).join("");
  }

  /** With these, a member or a command verifies that a server holds one of the keys, and proves that it holds the first. */
  get credentials(): DialCredentials {
    const [path] = this.#keys.paths;
    return {
      tls: () => {
        const { ca } = this;
        if (this.#dialling?.sources.ca !== ca) this.#dialling = new TlsFiles({ ca });
        return this.#dialling.context;
      },
      keys: this.#keys,
      serverName: keyHolderServerName,
      untrusted:
        `it has another cluster key than ${JSON.stringify(path)}, or lacks "secure: true"; ` +
        (this.#keys.endsWithBlank ? "that file ends with a blank, which counts as part of the key; " : "") +
        "copy that file from a working server of the cluster, and check in each server's log that it can read the file",
    };
  }

  /** Returns a certificate for `hosts` from the CA of the first key, and its private key. */
  issue(hosts: readonly string[]): { cert: string; key: string } {
    return this.#present[0]!.issue([...hosts, keyHolderServerName]);
  }

  get #present(): readonly DerivedCa[] {
    const { all } = this.#keys;
    if (all.length === this.#derivedFrom?.length && all.every((key, at) => key === this.#derivedFrom![at]))
      return this.#authorities;
    const derived =
      require("../../env/crypto/derived-ca.ts") as typeof import("../../env/crypto/derived-ca.ts");
    this.#derivedFrom = all;
    this.#authorities = all.map((key) => new derived.DerivedCa(key));
    return this.#authorities;
  }
}
