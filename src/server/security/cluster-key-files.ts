import { HmacKey } from "../../env/crypto/hmac-key.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { looksLikeKey } from "../../lib/text.ts";
import { type ClusterKeys, nonceBytes } from "../../rpc/key-proof.ts";
import { weaknessOfKey } from "./weak-key.ts";

/** Returns the content of a file, or undefined if there is no such file. Throws if it cannot be read or is too long. */
export type ReadFile = (path: string, bytesMax: number) => Bytes | undefined;

const keyBytesMin = 32;
/** The maximum size of a cluster key file. A larger file was most likely configured by mistake. */
const keyBytesMax = 64 * 1024;

/** The shared secrets with which members authenticate each other, loaded from the files in the setting `clusterKey`. */
export class ClusterKeyFiles implements ClusterKeys {
  all: readonly HmacKey[] = [];
  /** A sentence for each key in use that others could know or guess. */
  weaknesses: readonly string[] = [];
  /** Whether the first key is text with a blank at its end, which a copy may have gained unseen. */
  endsWithBlank = false;
  /** The files that the next `reload` reads. */
  paths: readonly string[];
  readonly #readFile: ReadFile;
  readonly #random32: () => number;

  /** Throws a KvraftError (CONFIG) if a file cannot be used. */
  constructor(paths: readonly string[], readFile: ReadFile, random32: () => number) {
    this.paths = paths;
    this.#readFile = readFile;
    this.#random32 = random32;
    this.reload();
  }

  newNonce(): Bytes {
    return new Uint8Array(Uint32Array.from({ length: nonceBytes / 4 }, this.#random32).buffer);
  }

  /**
   * Rereads the key files, and returns whether the keys have changed. An unchanged key keeps its `HmacKey` object, so
   * callers can compare keys by identity. If a file is unusable, throws a KvraftError (CONFIG) and keeps the old keys.
   */
  reload(): boolean {
    const before = this.all;
    const after: HmacKey[] = [];
    const secrets = this.paths.map((path) => this.#read(path));
    for (const secret of secrets)
      after.push([...before, ...after].find((key) => key.hasSecret(secret)) ?? new HmacKey(secret));
    this.all = after;
    this.weaknesses = secrets.flatMap((secret, at) => {
      const why = weaknessOfKey(secret);
      return why === undefined ? [] : `The ${titleOf(this.paths[at]!)} is no secret, because ${why}`;
    });
    this.endsWithBlank = secrets.slice(0, 1).some((secret) => /^[ -~]+[ \t]$/.test(fromUtf8(secret)));
    return after.length !== before.length || after.some((key, at) => key !== before[at]);
  }

  #read(path: string): Bytes {
    const unusable = (why: string) => new KvraftError("CONFIG", `Cannot use the ${titleOf(path)}: ${why}`);
    const advice =
      "copy it there from another server, or from where you ran init. " +
      'For a new cluster, or if all copies are lost, give all servers one new key from "kvraft cert key": the data ' +
      'stays, but each application needs a new URL from "kvraft user rotate"';
    let content: Bytes | undefined;
    try {
      content = this.#readFile(path, keyBytesMax);
    } catch (error) {
      throw unusable(messageOf(error));
    }
    if (content === undefined) throw unusable(`there is no such file; ${advice}`);
    if (content.length < keyBytesMin)
      throw unusable(`found ${content.length} bytes, wanted at least ${keyBytesMin}; ${advice}`);
    // Ignore trailing line breaks, because editors and secret stores may add or remove them.
    const length = content.findLastIndex((byte) => byte !== 0x0a && byte !== 0x0d) + 1;
    return content.subarray(0, Math.max(length, keyBytesMin));
  }
}

/** The operator may have configured the key itself instead of its path, so a `path` that looks like a key is left out. */
function titleOf(path: string): string {
  return looksLikeKey(path) ? "cluster key" : `cluster key ${JSON.stringify(path)}`;
}
