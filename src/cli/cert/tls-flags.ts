import type { ClientTlsConfig } from "../../config/config.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Environment, Flag } from "../context.ts";

/** The flags that every command takes for TLS. Each of them turns TLS on. */
export const tlsFlags: readonly Flag[] = [
  { name: "cacert", value: "FILE", summary: "use TLS, and trust this CA (or KVRAFT_CACERT)" },
  { name: "cert", value: "FILE", summary: "show this certificate (or KVRAFT_CERT)" },
  { name: "key", value: "FILE", summary: "the private key of --cert (or KVRAFT_KEY_FILE)" },
  { name: "insecure-skip-verify", summary: "use TLS, and trust any server" },
];

/** Converts flags such as --cacert into the `tls` field of `Settings`. Returns `{}` if no TLS flag was given. */
export function tlsOfFlags(values: ReadonlyMap<string, string | true>): { tls?: ClientTlsConfig } {
  if (!tlsFlags.some(({ name }) => values.has(name))) return {};
  const [ca, cert, key] = ["cacert", "cert", "key"].map((name) => values.get(name)?.toString());
  return { tls: { ca, cert, key, insecureSkipVerify: values.has("insecure-skip-verify") || undefined } };
}

/**
 * Merges a client's TLS settings: flags override environment variables, which override the configuration file. Returns `{}`
 * if TLS is off. The variable for --key is KVRAFT_KEY_FILE, because `lock` and `watch` already use KVRAFT_KEY.
 */
export function resolveTls(
  flags: ClientTlsConfig | undefined,
  environment: Environment,
  file: ClientTlsConfig | undefined,
): { tls?: ClientTlsConfig } {
  const variable = (name: string) => environment[`KVRAFT_${name}`] || undefined;
  const tls = {
    ca: flags?.ca ?? variable("CACERT") ?? file?.ca,
    cert: flags?.cert ?? variable("CERT") ?? file?.cert,
    key: flags?.key ?? variable("KEY_FILE") ?? file?.key,
    insecureSkipVerify:
      flags?.insecureSkipVerify ?? truthOf(variable("INSECURE_SKIP_VERIFY")) ?? file?.insecureSkipVerify,
  };
  if (tls.cert !== undefined && tls.key === undefined)
    throw new KvraftError(
      "USAGE",
      "Cannot use a certificate without its private key: give --key or KVRAFT_KEY_FILE",
    );
  return flags !== undefined || file !== undefined || Object.values(tls).some(Boolean) ? { tls } : {};
}

function truthOf(text: string | undefined): boolean | undefined {
  if (text === undefined) return undefined;
  if (["1", "true", "0", "false"].includes(text)) return text === "1" || text === "true";
  throw new KvraftError(
    "USAGE",
    `KVRAFT_INSECURE_SKIP_VERIFY is ${JSON.stringify(text)}, must be true or false`,
  );
}
