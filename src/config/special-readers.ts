/** The readers that only one or two rows of settings.ts use. */
import { type Address, canonicalHost, isHost, isServerUrl } from "../address/address.ts";
import { type ListenUrl, parseListenUrl } from "../address/listen-url.ts";
import { memberUrlsMax } from "../address/member-url.ts";
import { hasScheme, parseS3Address, shownAddress, wantedS3Address } from "../address/s3-address.ts";
import { looksLikeKey } from "../lib/text.ts";
import { cipherSuites } from "../lib/tls-rules.ts";
import { parseListenAddress, pathIn, readDuration } from "./scalars.ts";
import { type SettingReader, settingReaders } from "./setting.ts";
import type { Mapping } from "./yaml-mapping.ts";

const { by, list, scalar, path } = settingReaders;
const dayMs = 86_400_000;

export const peerAddresses = list('HOST:PORT, such as 0.0.0.0:5001 or "[::]:5001"', parseListenAddress);

export function listenUrls(example: string): SettingReader<readonly ListenUrl[]> {
  const wanted = `HOST:PORT, such as ${example}, or URLs with http, https, unix or unixs`;
  return list<ListenUrl>(wanted, (text) => parseListenUrl(text) ?? parseListenAddress(text));
}

export const serverUrl = scalar("a URL with a port and without a path, such as https://db1:2379", (value) => {
  const url = typeof value === "string" ? value.replace(/\/$/, "") : "";
  return isServerUrl(url) && URL.canParse(url) ? url : undefined;
});

export function memberUrls(isUrl: (text: string) => boolean): SettingReader<readonly string[]> {
  const wanted = `at most ${memberUrlsMax} URLs with a port and without a path, such as https://db1:2380`;
  return by((from, key) => {
    const value = from.get(key)!.scalar;
    const isText = typeof value === "string" && !value.startsWith("[");
    const items = isText ? value.split(",") : from.list(key, wanted)?.map((item) => String(item.scalar));
    const urls = items?.map((url) => url.trim()) ?? [];
    if (urls.length > memberUrlsMax || !urls.every(isUrl))
      from.refuse(key, JSON.stringify(urls.join(",")), wanted);
    return urls.length === 0 ? undefined : urls;
  });
}

export function readHosts(from: Mapping): readonly string[] {
  const items = from.list("hosts", "a list of host names, such as [db.example.com]") ?? [];
  return items.flatMap(({ scalar, line, key, shown }) => {
    if (typeof scalar === "string" && isHost(scalar)) return canonicalHost(scalar);
    from.problems.add(line, key, shown, "a host name without a port");
    return [];
  });
}

export const cipherList = list(`some of ${[...cipherSuites.keys()].join(", ")}`, (text) =>
  cipherSuites.has(text) ? text : undefined,
);

export const clusterToken = scalar("a text of at most 4096 characters, in quotes", (value) =>
  (typeof value === "string" ? value.length <= 4096 : Number.isSafeInteger(value))
    ? String(value)
    : undefined,
);

export function readFinalizeAfter(from: Mapping, key: string): number | "never" | undefined {
  if (from.get(key)!.scalar === "never") return "never";
  return readDuration(from, key, { min: 0, max: 365 * dayMs }, 0, "7d, or never");
}

export function readTestInterval(from: Mapping, key: string): number | undefined {
  if (/^0[a-z]*$/.test(String(from.get(key)!.scalar))) return 0;
  return readDuration(from, key, { min: 1_000, max: 366 * dayMs }, 0);
}

export const wantedBackupTarget = `a directory, or ${wantedS3Address}`;

export function readBackupTarget(from: Mapping, key: string): string | undefined {
  const located = from.get(key)!;
  const text = String(located.scalar);
  const isAddress = hasScheme(text) || /^s3:/i.test(text);
  const to = isAddress ? parseS3Address(text) && text : pathIn(from, located);
  return to ?? from.refuse(key, isAddress ? shownAddress(text) : located.shown, wantedBackupTarget);
}

/** Reads a text, or without `isValid` a path. An error leaves out the login that the value may have. */
export function ofS3(wanted: string, isValid?: (text: string) => boolean): SettingReader<string> {
  return by((from, key) => {
    const located = from.get(key)!;
    const text = located.scalar;
    if (typeof text !== "string") return from.refuse(key, located.shown, wanted);
    const value = isValid === undefined ? pathIn(from, located) : isValid(text) && text;
    return value || from.refuse(key, shownAddress(text), wanted);
  });
}

export function readKeyPath(from: Mapping, key: string): string | undefined {
  const [located, wanted] = [from.get(key)!, "the path of a key file"];
  if (/AGE-SECRET-KEY-/i.test(String(located.scalar))) return from.refuse(key, "a secret key", wanted);
  return pathIn(from, located) ?? from.refuse(key, located.shown, wanted);
}

export function readPathOrNone(from: Mapping, key: string): string | undefined {
  return from.get(key)!.scalar === "none" ? undefined : path.read(from, key);
}

export function readSecretPath(from: Mapping, key: string): string | undefined {
  if (!looksLikeKey(String(from.get(key)!.scalar))) return path.read(from, key);
  return from.refuse(key, "what looks like the content of a file", "its path");
}

export function readSourceUser(from: Mapping, key: string): string | undefined {
  const { scalar: user, shown } = from.get(key)!;
  if (typeof user !== "string" || user === "") return from.refuse(key, shown, "the name of a user, as text");
  if (!user.includes(":")) return user;
  return from.refuse(key, "a name with a colon", "only the name, and the password in standby.passwordFile");
}

/** A receiver of OTLP over gRPC. */
export type TracingEndpoint = Address & { readonly isTls?: boolean };

export function parseTracingEndpoint(text: string): TracingEndpoint | undefined {
  const url = parseListenUrl(text);
  return url !== undefined && "host" in url && url.port > 0 ? url : undefined;
}

export const collectorUrl = scalar(
  "the URL of a receiver of OTLP over gRPC, with a port and no path, such as http://localhost:4317",
  (value) => parseTracingEndpoint(String(value)),
);

/** An environment variable gives a fraction as text. */
export const fraction = scalar("a number from 0 to 1, such as 0.01", (value) =>
  /^[\d.]/.test(String(value)) && Number(value) <= 1 ? Number(value) : undefined,
);
