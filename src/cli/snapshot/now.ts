import { KVError, type NodeStatus } from "../../client/kv-client.ts";
import type { Client, Command, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { printDone } from "../output/output.ts";
import { showElapsed } from "../output/progress-line.ts";
import { withClient } from "../with-client.ts";

const askEveryMs = 200;
const statusAttemptsMax = 5;
const firstVersion = "0.17.0";

export const snapshotNowCommand: Command = {
  name: "snapshot now",
  summary: "Make the cluster begin a new chain of automatic backups",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "Asks the cluster for a full backup in its backup.to, waits for it, and prints its address. That backup has all",
    "earlier writes, or on a standby those that it has received, and no history. The cluster then expects no older",
    "backup, so you may delete those. It needs the role admin. Ctrl-C and --timeout end only the waiting, not the backup.",
    "",
    "Exit status:",
    "  0  the backup is stored",
    "  4  no member has the setting backup, or one of them is not upgraded yet",
    "  5  the backup has failed or is not finished; the cluster keeps trying",
  ].join("\n"),
  examples: ["kvraft snapshot now", "kvraft snapshot now -o json"],
  run: (context, { settings }) =>
    withClient(context, settings, async (client) => {
      const before = await membersWithBackups(client);
      checkMembers(before);
      await client.requestedBackup(true);
      const name = await awaitBackup(context, client, before, settings.timeoutMs ?? Infinity);
      const maker = backingUp(await client.status()).find(({ backup }) => backup!.saver !== undefined);
      const file = `${(maker ?? before[0]!).backup!.to.replace(/\/+$/, "")}/${name}`;
      printDone(context, settings, file, { name, file });
      return exitStatus.done;
    }),
};

function backingUp(nodes: readonly NodeStatus[]): NodeStatus[] {
  return nodes.filter(({ backup }) => backup !== undefined);
}

/** `status` waits only a second, so a slow member must be asked again. */
async function membersWithBackups(client: Client): Promise<NodeStatus[]> {
  for (let attempts = 1; ; attempts++) {
    const nodes = await client.status();
    if (backingUp(nodes).length > 0) return backingUp(nodes);
    // This call waits for the cluster, and reports a missing permission or quorum, which would explain an empty list.
    await client.requestedBackup(false);
    const silent = nodes.find(({ reachable }) => !reachable);
    if (silent === undefined) return [];
    if (attempts < statusAttemptsMax) continue;
    if (nodes.some(({ reachable }) => reachable)) return [];
    throw new KVError("not-done", "Unreachable", `Cannot begin a backup: ${silent.error}; try again`);
  }
}

function checkMembers(members: readonly NodeStatus[]): void {
  const refusal = (code: string, cause: string): KVError =>
    new KVError("refused", code, `Cannot begin a backup: ${cause}, or use "kvraft snapshot save FILE"`);
  if (members.length === 0)
    throw refusal("CONFIG", "no member that answers has the setting backup; add that setting");
  const old = members.find(({ version }) => Bun.semver.order(version!, firstVersion) < 0);
  if (old !== undefined) throw refusal("ErrLevel", `${old.address} runs ${old.version}; upgrade it`);
}

/** Resolves with the name of the requested backup. `before` has the members' counts of failures before the request. */
async function awaitBackup(
  context: Context,
  client: Client,
  before: readonly NodeStatus[],
  timeoutMs: number,
): Promise<string> {
  const unfinished = (code: string, cause: string): KVError =>
    new KVError("unknown", code, `The backup may not be stored yet, and the cluster keeps trying: ${cause}`);
  const failures = new Map(before.map(({ nodeId, backup }) => [nodeId, backup!.failures]));
  for (const { address, backup } of before)
    if (backup!.problem !== undefined)
      context.stderr.write(
        `Waiting for the next attempt; the last one at ${address} failed: ${backup!.problem}\n`,
      );
  using _progress = showElapsed(context.stderr, () => "backing up");
  for (const endMs = performance.now() + timeoutMs; ;) {
    await Bun.sleep(askEveryMs);
    const name = await client.requestedBackup(false).catch((error: unknown) => {
      // The request stands, so "not done" would be untrue.
      throw error instanceof KVError && error.outcome === "not-done"
        ? unfinished(error.code, error.message)
        : error;
    });
    if (name !== "") return name;
    for (const { nodeId, address, backup } of backingUp(await client.status()))
      if (backup!.failures > failures.getOrInsert(nodeId, backup!.failures) && backup!.problem !== undefined)
        throw unfinished("ErrBusy", `it has failed at ${address}: ${backup!.problem}`);
    if (performance.now() >= endMs) throw unfinished("Deadline", "it takes longer than --timeout");
  }
}
