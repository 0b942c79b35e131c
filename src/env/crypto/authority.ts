/** Issues certificates. Import this file lazily: the X.509 library takes longer to load than `kvraft get` takes to run. */
import "reflect-metadata";
import { createPrivateKey, KeyObject, randomBytes } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";
import { certifiedIp, pemBlocks } from "./parsed-certificate.ts";

/** A certificate and its private key, both as PEM text. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

export interface Validity {
  readonly notBefore: Date;
  readonly notAfter: Date;
}

/** The algorithm for new keys. P-256 is widely supported, and costs a server much less per handshake than RSA. */
const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

/**
 * Creates a self-signed CA. Its name gets a random suffix, to tell the old and the new CA apart during a rotation.
 * With `hosts`, it is also the certificate of a server.
 */
export async function makeAuthority(
  name: string,
  validity: Validity,
  hosts?: readonly string[],
): Promise<KeyPair> {
  const keys = await newKeys();
  const { keyCertSign, cRLSign, digitalSignature } = x509.KeyUsageFlags;
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: subjectOf(`${name} ${randomBytes(4).toString("hex")}`),
    keys,
    signingAlgorithm: algorithm,
    ...validity,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(keyCertSign | cRLSign | (hosts ? digitalSignature : 0), true),
      ...(hosts ? [alternativeNames(hosts)] : []),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return pairOf(certificate, keys);
}

/**
 * Issues a certificate with the common name `name`. It expires no later than the CA. If `hosts` is empty, it is only a
 * client certificate. Otherwise it is a server certificate, which the server can also use to connect to its peers.
 */
export async function issue(
  ca: KeyPair,
  name: string,
  hosts: readonly string[],
  validity: Validity,
): Promise<KeyPair> {
  const { issuer, signer, keyId } = await open(ca);
  const keys = await newKeys();
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const certificate = await x509.X509CertificateGenerator.create({
    subject: subjectOf(name),
    publicKey: keys.publicKey,
    notBefore: validity.notBefore,
    ...signer,
    notAfter: new Date(Math.min(+validity.notAfter, +issuer.notAfter)),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(hosts.length === 0 ? [clientAuth] : [serverAuth, clientAuth]),
      ...(hosts.length === 0 ? [] : [alternativeNames(hosts)]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ...keyId,
    ],
  });
  return pairOf(certificate, keys);
}

/**
 * Revokes `certificates`, and returns the new text of the file with the revocation lists. `before` is the file's previous
 * text, or undefined if there is no file. Throws if `before` is given but has no list signed by `ca`.
 *
 * The result has one list signed by `ca`, with the old and the new entries. That list is valid until the CA expires, because
 * an expired list would lock everybody out. Lists signed by other CAs are kept: while a CA is being replaced, the file has a
 * list of the old CA and a list of the new one.
 */
export async function revoke(ca: KeyPair, certificates: readonly string[], before?: string): Promise<string> {
  const { issuer, signer, keyId } = await open(ca);
  const { own, foreign } = await splitLists(before, issuer);
  const dates = new Map(
    certificates.map((text) => [new x509.X509Certificate(text).serialNumber, new Date()]),
  );
  for (const { serialNumber, revocationDate } of own.flatMap((list) => list.entries))
    dates.set(serialNumber, revocationDate);
  // Date the new revocation list one second after the previous list, but never in the future. Its date must be later,
  // because a server that has two lists from one CA uses the later one. Do not simply use the current time: a server whose
  // clock is behind would see a date in the future.
  const datesMs = own.map((list) => Math.min(list.thisUpdate.getTime() + 1000, Date.now()));
  const thisUpdate = new Date(Math.max(issuer.notBefore.getTime(), ...datesMs));
  // Always give a revocation reason. Otherwise the X.509 library writes an empty extension list, which BoringSSL refuses.
  const reason = x509.X509CrlReason.privilegeWithdrawn;
  const list = await x509.X509CrlGenerator.create({
    ...signer,
    thisUpdate,
    nextUpdate: issuer.notAfter,
    extensions: keyId,
    entries: [...dates].map(([serialNumber, revocationDate]) => ({ serialNumber, revocationDate, reason })),
  });
  return [list, ...foreign]
    .map(({ rawData }) => `${x509.PemConverter.encode(rawData, "X509 CRL")}\n`)
    .join("");
}

/** Divides the revocation lists in `text` into those that `issuer` has signed, and the others. */
async function splitLists(text: string | undefined, issuer: x509.X509Certificate) {
  const own: x509.X509Crl[] = [];
  const foreign: x509.X509Crl[] = [];
  if (text === undefined) return { own, foreign };
  const blocks = pemBlocks(text, "X509 CRL");
  if (blocks.length === 0)
    throw new Error("the present revocation list is empty, cut off or not in PEM format");
  for (const list of blocks.map((block) => new x509.X509Crl(block)))
    (list.issuer === issuer.subject && (await list.verify({ publicKey: issuer })) ? own : foreign).push(list);
  if (own.length === 0) throw new Error("another CA has signed the present revocation list");
  return { own, foreign };
}

/**
 * Loads a CA's certificate and private key for signing. Also accepts an RSA key, because another tool may have made the CA.
 */
async function open(ca: KeyPair) {
  const issuer = new x509.X509Certificate(ca.cert);
  const signingAlgorithm = { ...issuer.publicKey.algorithm, hash: "SHA-256" };
  const bytes = createPrivateKey(ca.key).export({ type: "pkcs8", format: "der" });
  const signingKey = await crypto.subtle.importKey("pkcs8", bytes, signingAlgorithm, false, ["sign"]);
  const id = issuer.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const keyId = id === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(id)];
  return { issuer, keyId, signer: { issuer: issuer.subjectName, signingKey, signingAlgorithm } };
}

function alternativeNames(hosts: readonly string[]): x509.Extension {
  return new x509.SubjectAlternativeNameExtension(
    hosts.map(
      (host): x509.JsonGeneralName =>
        isIP(host) === 0 ? { type: "dns", value: host } : { type: "ip", value: certifiedIp(host) },
    ),
  );
}

function subjectOf(name: string): x509.Name {
  return new x509.Name([{ CN: [{ utf8String: name }] }]);
}

function newKeys(): Promise<CryptoKeyPair> {
  return crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
}

function pairOf(certificate: x509.X509Certificate, { privateKey }: CryptoKeyPair): KeyPair {
  const key = KeyObject.from(privateKey).export({ type: "pkcs8", format: "pem" });
  return { cert: `${certificate.toString("pem")}\n`, key: String(key) };
}
