/**
 * Tells how to carry the data of version 0.1 over. No server starts on its directories, but a backup can be made of them.
 */

import { BunDisk } from "../../env/disk/bun-disk.ts";
import { SqliteTables } from "../../env/tables/sqlite-tables.ts";
import { KvraftError } from "../../lib/error.ts";
import { shellPath } from "../../lib/text.ts";
import { StoppedNode } from "../stopped-node.ts";
import { readOldIdentity } from "./old-identity.ts";

/** A server that is about to start. `configPath` is undefined if its settings come from the environment. */
export interface StartingServer {
  readonly dataDir: string;
  readonly configPath: string | undefined;
}

/**
 * Throws a KvraftError (FORMAT) with the commands that migrate `servers`, if one of their directories is of version 0.1.
 * `hasOthers` says whether the cluster has further servers, whose directories are elsewhere.
 */
export function refuseOldDirectories(servers: readonly StartingServer[], hasOthers: boolean): void {
  const disk = new BunDisk();
  const old = servers.flatMap(({ dataDir }) => {
    const identity = readOldIdentity(disk, dataDir);
    return identity === undefined ? [] : [{ dataDir, ...identity }];
  });
  if (old[0] === undefined) return;
  const moves = old.map(({ dataDir }) => `mv ${shellPath(dataDir)} ${shellPath(`${dataDir}-0.1`)}`);
  const source = mostAdvanced(old.filter(({ isMember }) => isMember).map(({ dataDir }) => dataDir));
  const cannot = `Cannot use ${JSON.stringify(old[0].dataDir)}: kvraft 0.1 wrote it`;
  if (source === undefined) throw refusal(`${cannot}, and it holds no data; move it away:`, moves);
  const backup = shellPath(`${source}-0.1.kvraft`);
  const others = hasOthers
    ? " Stop all servers first, and run the first command for each. Then restore the same backup on all of them: the one " +
      "with the highest term, and of those the one with the highest entry."
    : "";
  throw refusal(`${cannot}.${others} These commands carry its data over:`, [
    `kvraft snapshot save ${backup} --data-dir ${shellPath(source)} --uncommitted`,
    ...moves,
    ...servers.map(
      ({ configPath }) => `kvraft snapshot restore ${backup} ${configPath ? shellPath(configPath) : ""}`,
    ),
  ]);
}

function refusal(text: string, commands: readonly string[]): KvraftError {
  return new KvraftError("FORMAT", [text, ...commands.map((command) => `  ${command.trim()}`)].join("\n"));
}

/** Returns the directory whose log would win an election. That log has every acknowledged write. */
function mostAdvanced(directories: readonly string[]): string | undefined {
  if (directories.length < 2) return directories[0];
  const env = { disk: new BunDisk(), tables: new SqliteTables() };
  const ends = directories.map((directory) => {
    const node = StoppedNode.open({ env, directory, withUncommitted: true, report: () => {} });
    const { last } = node;
    node.close();
    return { directory, ...last };
  });
  return ends.sort((a, b) => b.term - a.term || b.index - a.index)[0]?.directory;
}
