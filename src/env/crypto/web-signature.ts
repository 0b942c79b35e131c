/**
 * Verifies a certificate's signature with Web Crypto. Deno's node:crypto lacks RSA-PSS, P-521, and some pairs of a curve and
 * a hash, although its TLS accepts them.
 */
import type { X509Certificate } from "node:crypto";
import { nodeCrypto } from "../node-modules.ts";
import { type DerValue, valuesIn } from "./der.ts";

interface Scheme {
  readonly name: string;
  readonly hash?: string;
  readonly saltLength?: number;
}

const rsa = "RSASSA-PKCS1-v1_5";
const pssId = "2a864886f70d01010a";

/** By the object identifier of the signature algorithm, in DER (RFC 4055, RFC 5758 and RFC 8410). */
const schemes: Readonly<Record<string, Scheme>> = {
  "2a864886f70d01010b": { name: rsa, hash: "SHA-256" },
  "2a864886f70d01010c": { name: rsa, hash: "SHA-384" },
  "2a864886f70d01010d": { name: rsa, hash: "SHA-512" },
  "2a8648ce3d040302": { name: "ECDSA", hash: "SHA-256" },
  "2a8648ce3d040303": { name: "ECDSA", hash: "SHA-384" },
  "2a8648ce3d040304": { name: "ECDSA", hash: "SHA-512" },
  "2b6570": { name: "Ed25519" },
};

/** By the object identifier of the hash. Deno's TLS accepts only a salt that is as long as the hash. */
const pssSchemes: Readonly<Record<string, Scheme>> = {
  "608648016503040201": { name: "RSA-PSS", hash: "SHA-256", saltLength: 32 },
  "608648016503040202": { name: "RSA-PSS", hash: "SHA-384", saltLength: 48 },
  "608648016503040203": { name: "RSA-PSS", hash: "SHA-512", saltLength: 64 },
};

/** By the object identifier of the curve (RFC 5480). */
const curves: Readonly<Record<string, { readonly namedCurve: string; readonly bytes: number }>> = {
  "2a8648ce3d030107": { namedCurve: "P-256", bytes: 32 },
  "2b81040022": { namedCurve: "P-384", bytes: 48 },
  "2b81040023": { namedCurve: "P-521", bytes: 66 },
};

/** False also for an unknown algorithm, and for one that does not fit the issuer's key. */
export async function isSignedBy({ raw }: X509Certificate, issuer: X509Certificate): Promise<boolean> {
  try {
    const [signed, algorithm, bits] = valuesIn(valuesIn(raw)[0]!.content);
    const scheme = schemeOf(algorithm!);
    if (scheme === undefined) return false;
    const spki = issuer.publicKey.export({ type: "spki", format: "der" });
    const curve = scheme.name === "ECDSA" ? curveOf(spki) : undefined;
    const { subtle } = nodeCrypto().webcrypto;
    const key = await subtle.importKey("spki", spki, { ...scheme, ...curve }, false, ["verify"]);
    // The first byte of a bit string counts its unused bits.
    const signature = bits!.content.subarray(1);
    const given = curve ? paddedPair(signature, curve.bytes) : signature;
    return await subtle.verify(scheme, key, Uint8Array.from(given), Uint8Array.from(signed!.encoded));
  } catch {
    return false; // The peer chooses these bytes.
  }
}

function schemeOf(algorithm: DerValue): Scheme | undefined {
  const [id, parameters] = valuesIn(algorithm.content);
  if (hexOf(id) !== pssId) return schemes[hexOf(id)];
  const hashAlgorithm = firstIn(firstIn(parameters!));
  return pssSchemes[hexOf(firstIn(hashAlgorithm))];
}

function curveOf(spki: Buffer): (typeof curves)[string] | undefined {
  const algorithm = firstIn(valuesIn(spki)[0]!);
  return curves[hexOf(valuesIn(algorithm.content)[1])];
}

/** X.509 has the two numbers of an ECDSA signature in DER. Web Crypto wants each in the width of the curve. */
function paddedPair(signature: Buffer, bytes: number): Buffer {
  const numbers = valuesIn(valuesIn(signature)[0]!.content);
  return Buffer.concat(
    numbers.map(({ content }) => Buffer.concat([Buffer.alloc(bytes), content]).subarray(-bytes)),
  );
}

function firstIn({ content }: DerValue): DerValue {
  return valuesIn(content)[0]!;
}

function hexOf(value: DerValue | undefined): string {
  return value?.content.toString("hex") ?? "";
}
