/**
 * A URL that gives an application all that it needs: the servers, a login, and the CAs that it trusts.
 *
 *     kvrafts://shop:PASSWORD@db1,db2:5002?ca=BASE64URL
 *
 * `kvrafts` means TLS, and `kvraft` none. `ca` has certificates in DER, with commas between them, because a shell would cut
 * the URL at an ampersand. Without it, the public CAs count. The URL is a secret, so no message quotes a part of it.
 */
import { type Address, defaultServerPort, formatAddress, parseAddress } from "../address/address.ts";
import { pemBlocks } from "../env/crypto/parsed-certificate.ts";
import type { KVClientOptions } from "./client-options.ts";

export interface ClientUrl {
  readonly servers: readonly Address[];
  readonly login?: { readonly user: string; readonly password: string } | undefined;
  /** `ca` is PEM text. */
  readonly tls?: { readonly ca?: string } | undefined;
}

/** Whether the text has more than addresses. */
export function hasLoginOrTls(text: string): boolean {
  return /^\s*["']?(kvrafts:\/\/|kvraft:\/\/.*@)/is.test(text);
}

/** Throws TypeError if the text is no such URL. */
export function parseClientUrl(text: string): ClientUrl {
  if (/^\s*["']/.test(text))
    throw invalid(
      "it begins with a quote; remove the quotes, which docker run --env-file and some other tools keep",
    );
  const [, secure, login, hosts, query] =
    /^kvraft(s?):\/\/(?:([^@/?]*)@)?([^@/?]+)\/?(?:\?([^@]*))?$/i.exec(text.trim()) ?? [];
  if (hosts === undefined)
    throw invalid(
      "wanted kvrafts://USER:PASSWORD@HOST:PORT,...?ca=..., with @, / and ? in a password written as %40, %2F and %3F",
    );
  const servers = hosts.split(",").map((host) => {
    const address = parseAddress(host) ?? parseAddress(`${host}:${defaultServerPort}`);
    if (address === undefined) throw invalid("one of its servers is not a host:port");
    return address;
  });
  const parameters = [...new URLSearchParams(query)];
  if (parameters.some(([name]) => name !== "ca")) throw invalid("it has a parameter other than ca");
  if (secure === "" && parameters.length > 0) throw invalid("ca needs the scheme kvrafts");
  const ca = parameters.flatMap(([, value]) => value.split(",").map(pemOf)).join("");
  return {
    servers,
    login: login === undefined ? undefined : loginOf(login),
    tls: secure === "" ? undefined : ca === "" ? {} : { ca },
  };
}

/** Adds the URL's login and CAs to the options. Throws TypeError if the options have their own. */
export function optionsWithUrl({ login, tls }: ClientUrl, options: KVClientOptions): KVClientOptions {
  if (login !== undefined && (options.user ?? options.password ?? options.token) !== undefined)
    throw invalid("it has a login, and so have the options; remove one of them");
  if (tls?.ca !== undefined && (options.tls?.ca !== undefined || options.tls?.insecureSkipVerify))
    throw invalid("it has a CA, and the settings for TLS say whom to trust too; remove one of them");
  return { ...options, ...login, ...(tls && { tls: { ...options.tls, ...tls } }) };
}

export function formatClientUrl({ servers, login, tls }: ClientUrl): string {
  const user =
    login === undefined ? "" : `${encodeURIComponent(login.user)}:${encodeURIComponent(login.password)}@`;
  const authorities = pemBlocks(tls?.ca ?? "", "CERTIFICATE").map((block) =>
    Buffer.from(block.replaceAll(/-----[^-]*-----/g, ""), "base64").toString("base64url"),
  );
  const query = authorities.length === 0 ? "" : `?ca=${authorities.join(",")}`;
  // `new URL()` throws for a port in front of a comma, and Node.js then prints the URL with its password.
  const hosts = servers.map((server) =>
    formatAddress(server).replace(new RegExp(`:${defaultServerPort}$`), ""),
  );
  return `kvraft${tls ? "s" : ""}://${user}${hosts.join(",")}${query}`;
}

function loginOf(text: string): { user: string; password: string } {
  const [, user, password] = /^([^:]+):(.+)$/s.exec(text) ?? [];
  if (user === undefined || password === undefined)
    throw invalid("its login needs both a user and a password");
  try {
    return { user: decodeURIComponent(user), password: decodeURIComponent(password) };
  } catch {
    throw invalid("its login has a % that is not written as %25");
  }
}

function pemOf(base64url: string): string {
  const der = Buffer.from(base64url, "base64url");
  // A certificate is a DER sequence, whose length of two bytes reveals a URL that was cut off.
  if (der.length < 4 || der[0] !== 0x30 || der.length !== 4 + der.readUInt16BE(2))
    throw invalid("its ca is incomplete; copy the whole URL, and put it in quotes in a shell");
  return `-----BEGIN CERTIFICATE-----\n${der.toString("base64").replaceAll(/.{1,64}/g, "$&\n")}-----END CERTIFICATE-----\n`;
}

function invalid(why: string): TypeError {
  return new TypeError(`Cannot use the URL: ${why}`);
}
