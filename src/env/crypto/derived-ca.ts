/**
 * The CA that follows from a cluster key. Every holder of the key computes the same key pair and the same name, so a
 * certificate that one of them has issued is verified by the CA certificate that another has made.
 *
 * Load this file lazily, because of the ASN.1 library. Its signatures are synchronous, unlike those of authority.ts, so a
 * reload of the keys replaces the certificates in the same step.
 */
import {
  createECDH,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from "node:crypto";
import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import * as asn1 from "@peculiar/asn1-x509";
import { isIp, withoutFinalDot } from "../../address/address.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import type { HmacKey } from "./hmac-key.ts";
import { certifiedIp } from "./parsed-certificate.ts";

/** The order of the curve P-256. */
const curveOrder = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;
const ecdsaWithSha256 = "1.2.840.10045.4.3.2";
const commonName = "2.5.4.3";
/** No clock is outside these times. The end is the one that RFC 5280 reserves for "does not expire". */
const forever = { notBefore: new Date(0), notAfter: new Date("9999-12-31T23:59:59Z") };

const serialBytes = 8;

interface Signer {
  readonly serial: Uint8Array;
  sign(bytes: Uint8Array): Uint8Array;
}

export class DerivedCa {
  /** The CA's certificate, as PEM text. Its serial number and its signature are random. */
  readonly cert: string;
  readonly #key: KeyObject;
  readonly #keyId: Buffer;
  readonly #name: string;

  constructor(clusterKey: HmacKey) {
    this.#key = privateKeyOf(clusterKey);
    this.#keyId = keyIdOf(createPublicKey(this.#key));
    this.#name = caNameOf(this.#keyId);
    this.cert = this.#certifyItself(this.#randomSigner);
  }

  /**
   * Returns a certificate like `cert` that has the same bytes each time, so that deployment tools see no change. Its
   * signature (RFC 6979) is computed in JavaScript, which would slow the start of every command.
   */
  exportCert(): string {
    const { p256 } = require("@noble/curves/nist.js") as typeof import("@noble/curves/nist.js");
    const secret = Buffer.from(this.#key.export({ format: "jwk" }).d!, "base64url");
    return this.#certifyItself({
      serial: this.#keyId.subarray(0, serialBytes),
      sign: (bytes) => p256.sign(bytes, secret, { format: "der", extraEntropy: false }),
    });
  }

  /** Returns a new certificate and its private key, as PEM text. It identifies a server, and cannot log anybody in. */
  issue(hosts: readonly string[]): { cert: string; key: string } {
    const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const names = hosts.map(
      (host) =>
        new asn1.GeneralName(
          isIp(host) ? { iPAddress: certifiedIp(host) } : { dNSName: withoutFinalDot(host) },
        ),
    );
    const keyIdentifier = new asn1.KeyIdentifier(this.#keyId);
    const cert = this.#certify(this.#randomSigner, "kvraft server", publicKey, [
      extension(asn1.id_ce_basicConstraints, new asn1.BasicConstraints(), true),
      extension(asn1.id_ce_keyUsage, new asn1.KeyUsage(asn1.KeyUsageFlags.digitalSignature), true),
      extension(asn1.id_ce_extKeyUsage, new asn1.ExtendedKeyUsage([asn1.id_kp_serverAuth])),
      extension(asn1.id_ce_subjectAltName, new asn1.SubjectAlternativeName(names)),
      extension(asn1.id_ce_authorityKeyIdentifier, new asn1.AuthorityKeyIdentifier({ keyIdentifier })),
    ]);
    return { cert, key: String(privateKey.export({ type: "pkcs8", format: "pem" })) };
  }

  get #randomSigner(): Signer {
    return { serial: randomBytes(serialBytes), sign: (bytes) => sign("sha256", bytes, this.#key) };
  }

  #certifyItself(signer: Signer): string {
    return this.#certify(signer, this.#name, createPublicKey(this.#key), [
      extension(
        asn1.id_ce_basicConstraints,
        new asn1.BasicConstraints({ cA: true, pathLenConstraint: 0 }),
        true,
      ),
      extension(asn1.id_ce_keyUsage, new asn1.KeyUsage(asn1.KeyUsageFlags.keyCertSign), true),
      extension(asn1.id_ce_subjectKeyIdentifier, new asn1.SubjectKeyIdentifier(this.#keyId)),
    ]);
  }

  #certify(signer: Signer, subject: string, publicKey: KeyObject, extensions: asn1.Extension[]): string {
    const algorithm = new asn1.AlgorithmIdentifier({ algorithm: ecdsaWithSha256 });
    const tbsCertificate = new asn1.TBSCertificate({
      version: asn1.Version.v3,
      // The first byte keeps the number positive, and its encoding minimal.
      serialNumber: Uint8Array.of(1, ...signer.serial).buffer,
      signature: algorithm,
      issuer: nameOf(this.#name),
      validity: new asn1.Validity(forever),
      subject: nameOf(subject),
      subjectPublicKeyInfo: AsnConvert.parse(derOf(publicKey), asn1.SubjectPublicKeyInfo),
      extensions: new asn1.Extensions(extensions),
    });
    const signature = signer.sign(new Uint8Array(AsnConvert.serialize(tbsCertificate)));
    const certificate = new asn1.Certificate({
      tbsCertificate,
      signatureAlgorithm: algorithm,
      signatureValue: Uint8Array.from(signature).buffer,
    });
    return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString();
  }
}

/** Whether the PEM text is the certificate of the CA of any cluster key. Such a CA is named after its public key. */
export function isDerivedCa(cert: string): boolean {
  const parsed = orUndefined(() => new X509Certificate(cert));
  return parsed !== undefined && parsed.subject === `CN=${caNameOf(keyIdOf(parsed.publicKey))}`;
}

function caNameOf(keyId: Buffer): string {
  return `kvraft ${keyId.toString("hex", 0, 6)}`;
}

/** The extra bytes make the bias of the remainder negligible (FIPS 186-5, A.2.1). Every URL relies on this derivation. */
function privateKeyOf(clusterKey: HmacKey): KeyObject {
  const random = BigInt(`0x${Buffer.from(clusterKey.derive("kvraft ca", 48)).toString("hex")}`);
  const scalar = Buffer.from(((random % (curveOrder - 1n)) + 1n).toString(16).padStart(64, "0"), "hex");
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  const [d, x, y] = [scalar, point.subarray(1, 33), point.subarray(33)].map((part) =>
    part.toString("base64url"),
  );
  return createPrivateKey({ format: "jwk", key: { kty: "EC", crv: "P-256", d: d!, x: x!, y: y! } });
}

function derOf(publicKey: KeyObject): Buffer {
  return publicKey.export({ type: "spki", format: "der" });
}

function keyIdOf(publicKey: KeyObject): Buffer {
  return createHash("sha256").update(derOf(publicKey)).digest().subarray(0, 20);
}

function nameOf(utf8String: string): asn1.Name {
  const name = new asn1.AttributeTypeAndValue({
    type: commonName,
    value: new asn1.AttributeValue({ utf8String }),
  });
  return new asn1.Name([new asn1.RelativeDistinguishedName([name])]);
}

function extension(extnID: string, value: object, critical = false): asn1.Extension {
  return new asn1.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
}
