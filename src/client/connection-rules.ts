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

type Variables = Readonly<Record<`KVRAFT_${string}`, string | undefined>>;

/** The variables that choose the cluster or the login, without their prefix. */
const choosing = [
  "URL",
  "ENDPOINTS",
  "USER",
  "PASSWORD",
  "PASSWORD_FILE",
  "CACERT",
  "CERT",
  "KEY_FILE",
] as const;
type Choosing = (typeof choosing)[number];

/**
 * Checks the variables, and returns the content of KVRAFT_URL, if that is used. `overrides` has the flags or options that
 * take the place of a variable. Throws a KvraftError (USAGE) if a variable that counts cannot be used. That includes an
 * empty one: it is most often a failed substitution, and the next source may be another cluster, or the administrator's key.
 */
export function checkVariables(
  variables: Variables,
  overrides: Readonly<Partial<Record<Choosing, unknown>>>,
): ClientUrl | undefined {
  const textOf = (name: Choosing) =>
    overrides[name] === undefined ? variables[`KVRAFT_${name}`] : undefined;
  const url = textOf("URL") ? urlOf(textOf("URL")!, variables) : undefined;
  const hasPassword = Boolean(textOf("PASSWORD") || textOf("PASSWORD_FILE"));
  const replaced = [...(url ? replacedBy(url) : []), ...(hasPassword ? ["PASSWORD", "PASSWORD_FILE"] : [])];
  const empty = choosing.find((name) => textOf(name) === "" && !replaced.includes(name));
  if (empty !== undefined)
    throw new KvraftError("USAGE", `Cannot use KVRAFT_${empty}: it is empty; give it a value, or unset it`);
  if (/[\r\n]/.test(textOf("USER") ?? ""))
    throw new KvraftError(
      "USAGE",
      "Cannot use KVRAFT_USER: it has a line break; remove that from the file or the Secret that sets it",
    );
  return url;
}

function replacedBy({ login, tls }: ClientUrl): string[] {
  return [
    "ENDPOINTS",
    ...(login ? ["USER", "PASSWORD", "PASSWORD_FILE"] : []),
    ...(tls?.ca ? ["CACERT", "INSECURE_SKIP_VERIFY"] : []),
  ];
}

function urlOf(text: string, variables: Variables): ClientUrl {
  const fail = (why: string) => new KvraftError("USAGE", `Cannot use KVRAFT_URL: ${why}`);
  let url: ClientUrl;
  try {
    url = parseClientUrl(text);
  } catch (error) {
    throw fail(messageOf(error).replace(/^.*?: /, ""));
  }
  const other = replacedBy(url).find((name) => variables[`KVRAFT_${name}`]);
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
  variables: Variables,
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
