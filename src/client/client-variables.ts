/** Reads the command line's environment variables for `makeKVClientFromEnv`. An empty variable counts as unset. */
import type { Address } from "../address/address.ts";
import { passwordBytesMax } from "../api/calls/users.ts";
import { misspeltClientVariables } from "../config/given-settings.ts";
import { readGivenFile } from "../env/disk/read-given-file.ts";
import { warn } from "../env/warn.ts";
import { fromUtf8Strict } from "../lib/bytes.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import { checkServers, shown } from "./arguments/given-options.ts";
import type { KVClientOptions, LoginOptions, TlsOptions } from "./client-options.ts";

type Variable = (name: string) => string | undefined;

export function clientArgumentsOf(
  variables: Readonly<Record<string, string | undefined>>,
  options: KVClientOptions,
): [Address[], KVClientOptions] {
  for (const { name, near } of misspeltClientVariables(variables))
    warn("KVRAFT_UNKNOWN_VARIABLE", `${name} is no variable of kvraft; did you mean ${near}?`);
  const variable: Variable = (name) => variables[name] || undefined;
  const endpoints = variable("KVRAFT_ENDPOINTS") ?? "127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003";
  const tls = options.tls ?? tlsOf(variable);
  if (tls === undefined && /https:\/\//i.test(endpoints))
    throw unusable("KVRAFT_ENDPOINTS", "https needs TLS; name the servers' CA in KVRAFT_CACERT");
  return [serversOf(endpoints), { ...options, ...loginOf(variable, options), tls }];
}

function serversOf(endpoints: string): Address[] {
  try {
    return checkServers(endpoints.replaceAll(/(?<=^|,)\s*https?:\/\/([^,/]*)\/?/gi, "$1"));
  } catch (error) {
    throw unusable("KVRAFT_ENDPOINTS", messageOf(error));
  }
}

function tlsOf(variable: Variable): TlsOptions | undefined {
  const [ca, cert, key] = ["KVRAFT_CACERT", "KVRAFT_CERT", "KVRAFT_KEY_FILE"].map(variable);
  if (cert !== undefined && key === undefined)
    throw unusable("KVRAFT_CERT", "name its private key in KVRAFT_KEY_FILE");
  const skips = variable("KVRAFT_INSECURE_SKIP_VERIFY") ?? "false";
  if (!["1", "true", "0", "false"].includes(skips))
    throw unusable("KVRAFT_INSECURE_SKIP_VERIFY", `found ${shown(skips)}, wanted true or false`);
  const tls = { ca, cert, key, insecureSkipVerify: skips === "1" || skips === "true" };
  return Object.values(tls).some(Boolean) ? tls : undefined;
}

function loginOf(variable: Variable, options: LoginOptions): LoginOptions {
  if (options.token !== undefined) return {};
  const user = options.user ?? variable("KVRAFT_USER");
  if (options.password !== undefined) return { user };
  const [password, path] = ["KVRAFT_PASSWORD", "KVRAFT_PASSWORD_FILE"].map(variable);
  if (password && path)
    throw unusable("KVRAFT_PASSWORD", "KVRAFT_PASSWORD_FILE is set, too; unset one of them");
  if ((user === undefined) !== ((password ?? path) === undefined))
    throw unusable("the login", "it needs both KVRAFT_USER, and KVRAFT_PASSWORD or KVRAFT_PASSWORD_FILE");
  if (path === undefined) return { user, password };
  // A wrong path fails at the start. After a refused login the file is read again, so that the password can be rotated.
  const unused = [passwordAt(path)];
  return { user, password: () => unused.pop() ?? passwordAt(path) };
}

function passwordAt(path: string): string {
  const content = readGivenFile(path, passwordBytesMax + "\r\n".length);
  const password = content && fromUtf8Strict(content)?.replace(/\r?\n$/, "");
  if (password && !password.includes("\n")) return password;
  const why = content === undefined ? "does not exist" : "must have one line of UTF-8 text";
  throw unusable("KVRAFT_PASSWORD_FILE", `the file ${JSON.stringify(path)} ${why}`);
}

function unusable(what: string, why: string): KvraftError {
  return new KvraftError("CONFIG", `Cannot use ${what}: ${why}`);
}
