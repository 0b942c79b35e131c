import { mergedTls } from "../client/connection-rules.ts";
import type { ClientTlsConfig } from "../config/config.ts";
import { KvraftError } from "../lib/error.ts";
import type { Environment, Flag, FlagMap } from "./context.ts";

/** The flags that every command takes for TLS. Each of them turns TLS on. */
export const tlsFlags = [
  { name: "cacert", value: "FILE", summary: "use TLS, and trust this CA (or KVRAFT_CACERT)" },
  { name: "cert", value: "FILE", summary: "show this certificate (or KVRAFT_CERT)" },
  { name: "key", value: "FILE", summary: "the private key of --cert (or KVRAFT_KEY_FILE)" },
  { name: "insecure-skip-verify", summary: "use TLS, and trust any server" },
] as const satisfies readonly Flag[];

/** Converts flags such as --cacert into the `tls` field of `Settings`. Returns `{}` if no TLS flag was given. */
export function tlsOfFlags(values: FlagMap<(typeof tlsFlags)[number]["name"]>): { tls?: ClientTlsConfig } {
  if (!tlsFlags.some(({ name }) => values.has(name))) return {};
  const [ca, cert, key] = (["cacert", "cert", "key"] as const).map((name) => values.get(name)?.toString());
  return { tls: { ca, cert, key, insecureSkipVerify: values.has("insecure-skip-verify") || undefined } };
}

/** Merges a client's TLS settings, and checks them. Returns `{}` if TLS is off. */
export function resolveTls(
  flags: ClientTlsConfig | undefined,
  environment: Environment,
  file: ClientTlsConfig | undefined,
): { tls?: ClientTlsConfig } {
  const tls = mergedTls(environment, flags, file);
  if (tls === undefined) return {};
  if (tls.cert !== undefined && tls.key === undefined)
    throw new KvraftError(
      "USAGE",
      "Cannot use a certificate without its private key: give --key or KVRAFT_KEY_FILE",
    );
  return { tls };
}
