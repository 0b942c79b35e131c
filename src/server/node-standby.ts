/** Connects the module `standby` to a server. */

import { passwordBytesMax } from "../api/calls/users.ts";
import { ServiceError } from "../api/service-error.ts";
import type { ServerConfig } from "../config/config.ts";
import { TlsFiles } from "../env/crypto/tls-files.ts";
import { readGivenFile } from "../env/disk/read-given-file.ts";
import type { Env } from "../env/env.ts";
import { Scope } from "../env/tasks/scope.ts";
import { KvraftError } from "../lib/error.ts";
import { savedText } from "../lib/saved-text.ts";
import type { Replica } from "../replica/replica.ts";
import { ownSource } from "../service/caller.ts";
import type { KeyValues } from "../service/key-values.ts";
import type { StandbyHost } from "../standby/host.ts";
import { KvraftSource } from "../standby/kvraft-source.ts";
import type { OpenSource, StandbySource } from "../standby/source.ts";
import { clusterLogin } from "../wire/users/login.ts";
import type { ReadFile } from "./security/cluster-key-files.ts";
import type { SiteTrust } from "./security/server-security.ts";
import { followingUrl, readStandbyUrl } from "./standby-url.ts";

/** The timeout of a standby's commands, in ms. It is long, because one command may carry a revision with a million keys. */
const commandMs = 60_000;
const readMs = 3_000;

export function standbyHostOf(replica: Replica, db: KeyValues): StandbyHost {
  const { env, config, log } = replica;
  const scope = new Scope(replica.scope);
  const callerOf = (timeoutMs: number) => ({
    ...{ source: ownSource, login: clusterLogin, timeoutMs },
    get isGone() {
      return scope.isClosed;
    },
  });
  const [writer, reader] = [callerOf(commandMs), callerOf(readMs)];
  const call = <Answer>(begin: () => Promise<Answer>): Promise<Answer> =>
    scope.isClosed ? Promise.reject(new ServiceError("ErrWrongLeader", "This node stops")) : begin();
  return {
    ...{ env, config, log, replica, scope },
    propose: (command) => call(() => db.proposeAsServer(writer, command)),
    catchUp: () => call(() => db.catchUp(reader)),
    range: (read) => call(() => db.range(reader, read)),
  };
}

/** Opens the client for the primary in `standby.of`, if that is set. Throws CONFIG if the password file cannot be read. */
export function openSourceOf(
  env: Env,
  { standby }: ServerConfig,
  trust: SiteTrust | undefined,
  open: OpenSource = (...given) => new KvraftSource(...given, standby?.usesClusterKey && trust?.keyLogin),
  readFile: ReadFile = readGivenFile,
): StandbySource | undefined {
  if (standby === undefined) return undefined;
  const { passwordFile, urlFile } = standby;
  if (urlFile !== undefined) {
    const url = rereading(() => readStandbyUrl(urlFile, readFile));
    return open(followingUrl(standby, url, trust?.ca), env, () => url().login.password);
  }
  return open(
    standby,
    env,
    rereading(() => (passwordFile === undefined ? "" : readStandbyPassword(passwordFile, readFile))),
  );
}

/** Reads a file now, and again at each call. If that fails, the last content stays: somebody may be replacing the file. */
function rereading<Content>(read: () => Content): () => Content {
  let content = read();
  return () => {
    try {
      content = read();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
    return content;
  };
}

/**
 * Throws CONFIG if a file of the setting `standby` cannot be used. Without this check at startup, the standby would halt
 * later.
 */
export function checkStandbyFiles({ standby }: ServerConfig, readFile?: ReadFile): void {
  if (standby?.passwordFile !== undefined) readStandbyPassword(standby.passwordFile, readFile);
  try {
    if (standby?.tls !== undefined) new TlsFiles({ ...standby.tls });
  } catch (error) {
    throw error instanceof KvraftError
      ? new KvraftError("CONFIG", `${error.message} (the setting standby)`)
      : error;
  }
}

/** Reads the password from `standby.passwordFile`. Throws CONFIG if the file cannot be used. */
function readStandbyPassword(path: string, readFile: ReadFile = readGivenFile): string {
  const unusable = (why: string): KvraftError =>
    new KvraftError(
      "CONFIG",
      `Cannot use standby.passwordFile: ${why}; name a file with the password as its only line`,
    );
  let content: ReturnType<ReadFile>;
  try {
    content = readFile(path, 4 * passwordBytesMax);
  } catch (error) {
    throw error instanceof KvraftError ? unusable(error.message) : error;
  }
  // The setting may hold the password itself, so its value is not shown.
  if (content === undefined) throw unusable("there is no such file");
  const password = savedText(content, unusable).replace(/^\n+|\n+$/g, "");
  if (!password || password.includes("\n"))
    throw unusable(password ? "it has several lines" : "it has no text");
  return password;
}
