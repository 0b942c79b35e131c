import * as fs from "node:fs";
import type { KeyPair, Validity } from "../../env/crypto/authority.ts";
import { ParsedCertificate, pemBlocks } from "../../env/crypto/parsed-certificate.ts";
import { pemBytesMax } from "../../env/crypto/tls-files.ts";
import { nodeCrypto } from "../../env/node-modules.ts";
import { fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { usageError } from "../args.ts";
import type { Call, Command, Context, Flag } from "../context.ts";
import { directoryFlag } from "../directory-flag.ts";
import { exitStatus } from "../exit-status.ts";
import { NewFile } from "../output/new-file.ts";
import { printDone } from "../output/output.ts";

export const dirFlag = {
  name: "dir",
  value: "DIR",
  summary: "the directory of the certificates (default: certs)",
} as const satisfies Flag;
export const peerFlag = {
  name: "peer",
  summary: "use the members' own CA, peer-ca.crt, instead of ca.crt",
} as const satisfies Flag;

export function daysFlag(otherwise: number): Flag<"days"> {
  return {
    name: "days",
    value: "N",
    summary: `how many days the certificate is valid (default: ${otherwise})`,
  };
}

const hourMs = 3_600_000;
const daysMax = 36_500;

/** Returns a new certificate's validity period, from --days. It starts an hour in the past, to allow for clock skew. */
export function validityOf(call: Call<"days">, command: Command, daysDefault: number): Validity {
  const text = String(call.flags.get("days") ?? daysDefault);
  const days = /^\d+$/.test(text) ? Number(text) : 0;
  if (days < 1 || days > daysMax)
    throw usageError(
      `--days is ${JSON.stringify(text)}, must be a whole number from 1 to ${daysMax}`,
      command,
    );
  return { notBefore: new Date(Date.now() - hourMs), notAfter: new Date(Date.now() + days * 24 * hourMs) };
}

/** The directory that a `cert` command works in. */
export class CertDirectory {
  readonly path: string;
  /** The file name of the CA's certificate and key, without extension: `ca`, or `peer-ca` with --peer. */
  readonly caName: string;
  readonly #context: Context;
  readonly #call: Call;

  constructor(context: Context, call: Call<"dir">, command: Command, isPeer = false) {
    this.path = directoryFlag(call, "dir", command) ?? "certs";
    this.caName = isPeer ? "peer-ca" : "ca";
    this.#context = context;
    this.#call = call;
  }

  /** Issues a certificate that lasts no longer than its chain. Its text ends with the intermediate CAs, if any. */
  async issue(name: string, hosts: readonly string[], { notBefore, notAfter }: Validity): Promise<KeyPair> {
    const { issue } = await loadAuthority();
    return this.withCa(async (ca, chain) => {
      const endMs = Math.min(notAfter.getTime(), ...chain.map(({ notAfterMs }) => notAfterMs));
      const { cert, key } = await issue(ca, name, hosts, { notBefore, notAfter: new Date(endMs) });
      return {
        cert: cert + chain.flatMap(({ isRoot, x509 }) => (isRoot ? [] : x509.toString())).join(""),
        key,
      };
    });
  }

  /**
   * Calls `sign` with the CA of the directory, and with the chain that begins with that CA. Throws a KvraftError if the CA
   * is missing or cannot sign.
   */
  async withCa<T>(sign: (ca: KeyPair, chain: readonly ParsedCertificate[]) => Promise<T>): Promise<T> {
    const paths = { cert: `${this.path}/${this.caName}.crt`, key: `${this.path}/${this.caName}.key` };
    const unusable = (why: string) =>
      new KvraftError("CONFIG", `Cannot sign with ${JSON.stringify(paths.cert)}: ${why}`);
    if (!fs.existsSync(paths.cert))
      throw unusable(
        `there is no such file; run "kvraft cert ca${this.caName === "ca" ? "" : " --peer"}" first`,
      );
    const content = await this.#context.readFile(paths.key, pemBytesMax);
    if (content === undefined) throw unusable(`its key ${JSON.stringify(paths.key)} is missing`);
    const key = fromUtf8(content);
    const [own, ...others] = await readCertificates(this.#context, paths.cert);
    if (!own!.x509.ca) throw unusable("it is no CA");
    if (own!.notAfterMs < Date.now()) throw unusable("it has expired; make a new CA in another directory");
    const chain = [own!, ...own!.issuersAmong(others)];
    if (chain.some(({ notAfterMs }) => notAfterMs < Date.now()))
      throw unusable("a CA above it has expired; make a new CA in another directory");
    try {
      if (!own!.x509.checkPrivateKey(nodeCrypto().createPrivateKey(key)))
        throw unusable(`the key ${JSON.stringify(paths.key)} does not belong to it`);
      return await sign({ cert: own!.x509.toString(), key }, chain);
    } catch (error) {
      throw error instanceof KvraftError ? error : unusable(messageOf(error));
    }
  }

  writePair(name: string, { cert, key }: KeyPair): Promise<number> {
    const advice =
      name === this.caName
        ? "keep using this CA, or make another one with --dir"
        : `to renew the certificate, move ${name}.crt and ${name}.key to another directory, and run the command again`;
    return this.write({ [`${name}.crt`]: cert, [`${name}.key`]: key }, advice);
  }

  /**
   * Creates files and prints their paths. `texts` maps each file's name to its content. Writes nothing if any of the files
   * exists, and fails with `advice`. Files named `*.key` get mode 0600.
   */
  async write(texts: Readonly<Record<string, string>>, advice?: string): Promise<number> {
    try {
      fs.mkdirSync(this.path, { recursive: true });
    } catch (error) {
      throw new KvraftError(
        "IO_ERROR",
        `Cannot create the directory ${JSON.stringify(this.path)}: ${messageOf(error)}`,
      );
    }
    const paths = Object.keys(texts).map((name) => `${this.path}/${name}`);
    const files: NewFile[] = [];
    try {
      for (const path of paths) files.push(new NewFile(path, path.endsWith(".key") ? 0o600 : 0o644, advice));
      for (const [at, text] of Object.values(texts).entries()) await files[at]!.send(toUtf8(text));
      for (const file of files) file.finish();
    } finally {
      for (const file of files) file.close();
    }
    printDone(this.#context, this.#call.settings, `wrote ${paths.join(" and ")}`, { files: paths });
    return exitStatus.done;
  }
}

/** Returns the certificates in a PEM file. Throws a KvraftError if the file cannot be read or has no certificate. */
export async function readCertificates(context: Context, path: string): Promise<ParsedCertificate[]> {
  const unreadable = (why: string) =>
    new KvraftError("CONFIG", `Cannot read the certificate ${JSON.stringify(path)}: ${why}`);
  const content = await context.readFile(path, pemBytesMax);
  if (content === undefined) throw unreadable("there is no such file");
  const blocks = pemBlocks(fromUtf8(content), "CERTIFICATE");
  if (blocks.length === 0)
    throw unreadable("wanted complete PEM blocks that begin with -----BEGIN CERTIFICATE-----");
  const { X509Certificate } = nodeCrypto();
  try {
    return blocks.map((block) => new ParsedCertificate(new X509Certificate(block)));
  } catch (error) {
    throw unreadable(messageOf(error));
  }
}

/**
 * Loads authority.ts. Its X.509 library needs `reflect-metadata` to be loaded first. The imports are dynamic, because the
 * bundler would change the order of static imports.
 */
export async function loadAuthority(): Promise<typeof import("../../env/crypto/authority.ts")> {
  await import("reflect-metadata");
  return import("../../env/crypto/authority.ts");
}
