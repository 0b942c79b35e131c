import {
  hasScheme,
  isEndpoint,
  isKmsKey,
  isRegion,
  parseS3Address,
  type S3Service,
  shownAddress,
  wantedEndpoint,
  wantedKmsKey,
  wantedRegion,
  wantedS3Address,
} from "../lib/s3-address.ts";
import { pathIn, readDuration, readWhole } from "./scalars.ts";
import { formatDuration } from "./units.ts";
import type { Located, Mapping } from "./yaml-mapping.ts";

/** The backups that a cluster makes by itself. Credentials are no settings, so that nothing can show them. */
export interface BackupSettings extends S3Service {
  /** A folder, or `s3://BUCKET/PREFIX`. */
  readonly to: string;
  readonly everyMs: number;
  /** The number of backups that stay. */
  readonly keep: number;
  /** The longest wait before changes are saved beside the backups. Absent if only full backups are made. */
  readonly continuousMs?: number;
  /** The time between two restore tests, or 0 for none. The default is a day. */
  readonly testEveryMs?: number;
  /** The path of a file with secret keys of age. The first encrypts, and all decrypt. */
  readonly keyFile?: string;
  /** The key with which S3 is asked to encrypt (SSE-KMS). */
  readonly kmsKey?: string;
}

const keys = [
  "to",
  "every",
  "keep",
  "continuous",
  "testEvery",
  "keyFile",
  "kmsKey",
  "endpoint",
  "region",
  "ca",
];
const hourMs = 3_600_000;
export const defaultTestEveryMs = 24 * hourMs;

/** Reads the section `backup`. Returns undefined if there is none. */
export function readBackup(file: Mapping): BackupSettings | undefined {
  const from = file.mapping("backup");
  from.allowOnly(keys, {
    path: "to",
    dir: "to",
    folder: "to",
    bucket: "to",
    interval: "every",
    retain: "keep",
    key: "keyFile",
  });
  const to = readTarget(from);
  const everyMs = readDuration(from, "every", { min: 1_000, max: 31 * 24 * hourMs }, hourMs);
  const keep = readWhole(from, "keep", { min: 1, max: 100_000 }, 48);
  const continuousMs =
    from.get("continuous") && readDuration(from, "continuous", { min: 100, max: hourMs }, 0);
  const testEveryMs = readTestEvery(from);
  const keyFile = readKeyPath(from);
  const kmsKey = readOfS3(from, "kmsKey", to, textIf(isKmsKey), wantedKmsKey);
  const endpoint = readOfS3(from, "endpoint", to, textIf(isEndpoint), wantedEndpoint);
  const region = readOfS3(from, "region", to, textIf(isRegion), wantedRegion);
  const ca = readOfS3(from, "ca", to, (located) => pathIn(from, located), "the path of a PEM file");
  if (to === undefined || everyMs === undefined || keep === undefined) return undefined;
  return {
    to,
    everyMs,
    keep,
    ...(continuousMs && { continuousMs }),
    ...(testEveryMs !== undefined && { testEveryMs }),
    ...(keyFile && { keyFile }),
    ...(kmsKey && { kmsKey }),
    ...(endpoint && { endpoint }),
    ...(region && { region }),
    ...(ca && { ca }),
  };
}

function readTestEvery(from: Mapping): number | undefined {
  const located = from.get("testEvery");
  if (located === undefined) {
    from.recordDefault("testEvery", formatDuration(defaultTestEveryMs));
    return undefined;
  }
  if (/^0[a-z]*$/.test(String(located.scalar))) return 0;
  return readDuration(from, "testEvery", { min: 1_000, max: 366 * 24 * hourMs }, defaultTestEveryMs);
}

function readKeyPath(from: Mapping): string | undefined {
  const located = from.get("keyFile");
  if (located === undefined) return undefined;
  const isSecret = /AGE-SECRET-KEY-/i.test(String(located.scalar));
  const path = isSecret ? undefined : pathIn(from, located);
  if (path === undefined)
    from.problems.add(
      located.line,
      located.key,
      isSecret ? "a secret key" : located.shown,
      "the path of a key file",
    );
  return path;
}

function readTarget(from: Mapping): string | undefined {
  const wanted = `a folder, or ${wantedS3Address}`;
  const located = from.get("to");
  if (located === undefined) {
    if (keys.some((key) => from.has(key)))
      from.problems.add(from.lineOf("to"), "backup.to", "nothing", wanted);
    return undefined;
  }
  const text = String(located.scalar);
  const isAddress = hasScheme(text) || /^s3:/i.test(text);
  const to = isAddress ? parseS3Address(text) && text : pathIn(from, located);
  if (to === undefined)
    from.problems.add(located.line, located.key, isAddress ? shownAddress(text) : located.shown, wanted);
  return to;
}

function readOfS3(
  from: Mapping,
  name: string,
  to: string | undefined,
  read: (located: Located) => string | undefined,
  wanted: string,
): string | undefined {
  const located = from.get(name);
  if (located === undefined) return undefined;
  const { scalar, line, key, shown } = located;
  const value = read(located);
  if (value === undefined)
    from.problems.add(line, key, typeof scalar === "string" ? shownAddress(scalar) : shown, wanted);
  else if (to !== undefined && !hasScheme(to))
    from.problems.add(line, key, "it with a folder as backup.to", "it only with an s3:// address");
  else return value;
  return undefined;
}

function textIf(isValid: (text: string) => boolean): (located: Located) => string | undefined {
  return ({ scalar }) => (typeof scalar === "string" && isValid(scalar) ? scalar : undefined);
}
