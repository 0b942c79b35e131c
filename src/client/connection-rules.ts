/** The rules for endpoints, TLS and passwords that the command line and `makeKVClientFromEnv` share. */
import type { Address } from "../address/address.ts";
import { passwordBytesMax } from "../api/calls/users.ts";
import type { ClientTlsConfig } from "../config/config.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import type { TlsOptions } from "./client-options.ts";
import { type ClientUrl, parseClientUrl } from "./client-url.ts";

export const defaultServers: readonly Address[] = [5001, 5002, 5003].map((port) => ({
  host: "127.0.0.1",
  port,
}));

/** Returns the content of KVRAFT_URL, if that is set. Throws a KvraftError (USAGE) if it cannot be used. */
export function urlOfVariables(
  variables: Readonly<Record<`KVRAFT_${string}`, string | undefined>>,
): ClientUrl | undefined {
  const text = variables["KVRAFT_URL"];
  if (!text) return undefined;
  const fail = (why: string) => new KvraftError("USAGE", `Cannot use KVRAFT_URL: ${why}`);
  let url: ClientUrl;
  try {
    url = parseClientUrl(text);
  } catch (error) {
    throw fail(messageOf(error).replace(/^.*?: /, ""));
  }
  const replaced = [
    "ENDPOINTS",
    ...(url.login ? ["USER", "PASSWORD", "PASSWORD_FILE"] : []),
    ...(url.tls?.ca ? ["CACERT", "INSECURE_SKIP_VERIFY"] : []),
  ];
  const other = replaced.find((name) => variables[`KVRAFT_${name}`]);
  if (other !== undefined) throw fail(`KVRAFT_${other} is set too; unset one of them`);
  return url;
}

/** Options and flags override KVRAFT_URL, as they do the other variables. */
export function withUrlTls<Tls extends TlsOptions>(
  url: ClientUrl,
  tls: Tls | undefined,
): Tls | ClientUrl["tls"] {
  if (url.tls === undefined || tls?.ca !== undefined) return tls;
  return tls === undefined ? url.tls : { ...tls, ...url.tls };
}

/** Users of etcdctl give URLs. The client port of `kvraft etcd` also serves the native protocol. */
export function withoutHttpSchemes(endpoints: string): { addresses: string; needsTls: boolean } {
  return {
    addresses: endpoints.replaceAll(/(?<=^|,)\s*https?:\/\/([^,/]*)\/?/gi, "$1"),
    needsTls: /https:\/\//i.test(endpoints),
  };
}

/**
 * Flags override variables, which override the configuration file. Returns undefined if TLS is off. The variable for --key
 * is KVRAFT_KEY_FILE, because `lock` and `watch` already use KVRAFT_KEY.
 */
export function mergedTls(
  variables: Readonly<Record<`KVRAFT_${string}`, string | undefined>>,
  flags?: ClientTlsConfig,
  file?: ClientTlsConfig,
): ClientTlsConfig | undefined {
  const variable = (name: string) => variables[`KVRAFT_${name}`] || undefined;
  const tls = {
    ca: flags?.ca ?? variable("CACERT") ?? file?.ca,
    cert: flags?.cert ?? variable("CERT") ?? file?.cert,
    key: flags?.key ?? variable("KEY_FILE") ?? file?.key,
    insecureSkipVerify:
      flags?.insecureSkipVerify ?? truthOf(variable("INSECURE_SKIP_VERIFY")) ?? file?.insecureSkipVerify,
  };
  return flags !== undefined || file !== undefined || Object.values(tls).some(Boolean) ? tls : undefined;
}

function truthOf(text: string | undefined): boolean | undefined {
  if (text === undefined) return undefined;
  if (["1", "true", "0", "false"].includes(text)) return text === "1" || text === "true";
  throw new KvraftError(
    "USAGE",
    `KVRAFT_INSECURE_SKIP_VERIFY is ${JSON.stringify(text)}, must be true or false`,
  );
}

/** Decodes and validates a password that was read from a file or a pipe. Strips one trailing line break. */
export function passwordIn(content: Bytes, source: string): string {
  return usablePassword(fromUtf8(content).replace(/\r?\n$/, ""), source);
}

export function usablePassword(password: string, source: string): string {
  const fail = (why: string) => new KvraftError("USAGE", `Cannot use the password ${source}: ${why}`);
  if (password === "") throw fail("it is empty");
  // The runtime decodes all invalid UTF-8 as U+FFFD, so two different passwords could become the same string. To prevent
  // this, refuse that character.
  if (password.includes("\ufffd")) throw fail("it is not valid UTF-8 text");
  if (password.includes("\n")) throw fail("it has more than one line");
  if (toUtf8(password).length > passwordBytesMax) throw fail(`it has more than ${passwordBytesMax} bytes`);
  return password;
}
