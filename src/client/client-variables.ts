/** Reads the command line's environment variables for `makeKVClientFromEnv`. */
import { type Address, defaultServerPort, parseAddress, splitServers } from "../address/address.ts";
import { passwordBytesMax } from "../api/calls/users.ts";
import { misspeltClientVariables } from "../config/given-settings.ts";
import { readGivenFile } from "../env/disk/read-given-file.ts";
import { warn } from "../env/warn.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import { checkServers } from "./arguments/given-options.ts";
import type { KVClientOptions, LoginOptions, TlsOptions } from "./client-options.ts";
import {
  checkVariables,
  defaultServers,
  mergedTls,
  passwordIn,
  usablePassword,
  withoutHttpSchemes,
  withUrlTls,
} from "./connection-rules.ts";

type Variables = Readonly<Record<string, string | undefined>>;
type Variable = (name: string) => string | undefined;

export function clientArgumentsOf(
  variables: Variables,
  options: KVClientOptions,
): [Address[], KVClientOptions] {
  for (const { name, near } of misspeltClientVariables(variables))
    warn("KVRAFT_UNKNOWN_VARIABLE", `${name} is no variable of kvraft; did you mean ${near}?`);
  const variable: Variable = (name) => variables[name] || undefined;
  const { token, user = token, password = token } = options;
  const url = checkVariables(variables, {
    USER: user,
    PASSWORD: password,
    PASSWORD_FILE: password,
    CACERT: options.tls,
    CERT: options.tls,
    KEY_FILE: options.tls,
  });
  const tls = options.tls ?? tlsOf(variables);
  const merged = { ...options, ...loginOf(variable, options), tls };
  if (url !== undefined) {
    const hasLogin = (merged.user ?? merged.token) !== undefined;
    return [[...url.servers], { ...merged, ...(!hasLogin && url.login), tls: withUrlTls(url, tls) }];
  }
  const endpoints = variable("KVRAFT_ENDPOINTS");
  if (endpoints === undefined) return [[...defaultServers], { ...merged, guessesServers: true }];
  const { addresses, needsTls } = withoutHttpSchemes(endpoints);
  if (needsTls && tls === undefined)
    throw unusable("KVRAFT_ENDPOINTS", "https needs TLS; name the servers' CA in KVRAFT_CACERT");
  try {
    return [checkServers(splitServers(addresses).map(withPort).join(",")), merged];
  } catch (error) {
    throw unusable("KVRAFT_ENDPOINTS", messageOf(error));
  }
}

/** The command takes a host without a port, and reads the same variable. */
function withPort(server: string): string {
  const completed = `${server}:${defaultServerPort}`;
  return parseAddress(server) === undefined && parseAddress(completed) !== undefined ? completed : server;
}

function tlsOf(variables: Variables): TlsOptions | undefined {
  const tls = mergedTls(variables);
  if (tls?.cert !== undefined && tls.key === undefined)
    throw unusable("KVRAFT_CERT", "name its private key in KVRAFT_KEY_FILE");
  return tls;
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
  if (path === undefined)
    return { user, password: password && usablePassword(password, "in KVRAFT_PASSWORD") };
  // A wrong path fails at the start. After a refused login the file is read again, so that the password can be rotated.
  const unused = [passwordAt(path)];
  return { user, password: () => unused.pop() ?? passwordAt(path) };
}

function passwordAt(path: string): string {
  const content = readGivenFile(path, passwordBytesMax + "\r\n".length);
  if (content === undefined)
    throw unusable("KVRAFT_PASSWORD_FILE", `the file ${JSON.stringify(path)} does not exist`);
  return passwordIn(content, `in ${JSON.stringify(path)}`);
}

function unusable(what: string, why: string): KvraftError {
  return new KvraftError("USAGE", `Cannot use ${what}: ${why}`);
}
