import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";

/** The shortest key has 29 runs of four bytes. Even among random decimal digits, hardly one of them repeats. */
const distinctRunsMin = 20;

/**
 * Returns why others could know or guess a cluster key, or undefined. No test can prove that a key is random, so this one
 * only finds the usual mistakes, and passes a random key in any encoding.
 */
export function weaknessOfKey(secret: Bytes): string | undefined {
  const text = fromUtf8(secret);
  if (/-----BEGIN [A-Z ]*(CERTIFICATE|PUBLIC KEY)|^\s*(ssh-(rsa|ed25519)|ecdsa-sha2-\w+) /.test(text))
    return text.includes("PRIVATE KEY") ? undefined : "it is a certificate or a public key";
  if (/(change|replace)[-_ ]?me|placeholder/i.test(text)) return "it is a placeholder";
  const runs = new Set<string>();
  for (let at = 0; at + 4 <= secret.length && runs.size < distinctRunsMin; at++)
    runs.add(secret.subarray(at, at + 4).join());
  return runs.size < distinctRunsMin ? "it repeats a few bytes" : undefined;
}
