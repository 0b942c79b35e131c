/** The keys of encrypted backups, in the format of age (https://age-encryption.org/v1). */
import { KvraftError } from "../../lib/error.ts";
import { savedText } from "../../lib/saved-text.ts";
import { readGivenFile } from "../disk/read-given-file.ts";

export interface BackupKeys {
  /** The secret keys, which age calls identities. Each is tried on an encrypted file. */
  readonly secretKeys: readonly string[];
  /** What new files are encrypted to. Undefined if they stay plain. */
  readonly publicKey: string | undefined;
}

/** The content of a key file. The first key encrypts. */
export interface KeyFile extends BackupKeys {
  /** The public key of each of `secretKeys`. */
  readonly publicKeys: readonly string[];
}

export const noKeys: KeyFile = { secretKeys: [], publicKey: undefined, publicKeys: [] };

const fileBytesMax = 64 * 1024;

/** Rejects with CONFIG. No message quotes the file, whose every line may be a secret. */
export async function readKeyFile(path: string): Promise<KeyFile> {
  const refusal = (problem: string, advice = "name a file of kvraft snapshot keygen, or of age-keygen") =>
    new KvraftError("CONFIG", { action: `use "${path}" as the key of the backups`, problem, advice });
  const bytes = readGivenFile(path, fileBytesMax);
  if (bytes === undefined) throw refusal("there is no such file");
  const lines = savedText(bytes, refusal)
    .split("\n")
    .map((line) => line.trim());
  const { identityToRecipient } = await import("age-encryption");
  const [secretKeys, publicKeys]: [string[], string[]] = [[], []];
  for (const [at, line] of lines.entries()) {
    if (line === "" || line.startsWith("#")) continue;
    if (line.startsWith("age1"))
      throw refusal(
        `line ${at + 1} is a public key`,
        "name the file with the secret key, AGE-SECRET-KEY-1...",
      );
    if (!line.startsWith("AGE-SECRET-KEY-")) throw refusal(`line ${at + 1} is no secret key of age`);
    secretKeys.push(line);
    publicKeys.push(
      await identityToRecipient(line).catch(() => {
        throw refusal(`the key in line ${at + 1} is incomplete or mistyped`, "copy the file again");
      }),
    );
  }
  if (secretKeys.length === 0) throw refusal("it has no key");
  return { secretKeys, publicKey: publicKeys[0], publicKeys };
}

/** Returns a new key file, as age-keygen writes it. */
export async function newKeyFile(): Promise<{ text: string; publicKey: string }> {
  const { generateX25519Identity, identityToRecipient } = await import("age-encryption");
  const secretKey = await generateX25519Identity();
  const publicKey = await identityToRecipient(secretKey);
  const created = new Date().toISOString().replace(/\.\d+/, "");
  return { text: `# created: ${created}\n# public key: ${publicKey}\n${secretKey}\n`, publicKey };
}
