/** Makes an ordinary backup of one moment of a continuous backup. */
import type { Backup } from "../../backup/backup.ts";
import { BackupReader } from "../../backup/backup-reader.ts";
import { ChainReplay } from "../../backup/chain/chain-replay.ts";
import { describeMoment } from "../../backup/chain/chains.ts";
import { ChainChoice, type Chosen } from "../../backup/chain/choice.ts";
import { latestPoint, type RestorePoint } from "../../backup/chain/point.ts";
import { chainsBeside, listBackups } from "../../backup/listing.ts";
import { KvraftError } from "../../lib/error.ts";
import { roundedAge, withoutControls } from "../../lib/text.ts";
import type { Context } from "../context.ts";
import { keysText } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { locate, type StorageAccess, tellUnread, withStorage } from "./places.ts";
import { showSteps } from "./show-steps.ts";

interface ReplayRequest {
  readonly place: string;
  readonly access: StorageAccess;
  readonly point: RestorePoint;
  /** The directory for the new backup and for temporary files. */
  readonly directory: string;
  readonly signal: AbortSignal;
  readonly keepsLastEvents: boolean;
}

type Choose = (point: RestorePoint) => Promise<Chosen>;

/** The result of a point-in-time recovery. JSON output has it as the field `point`. */
export interface ReplayReport {
  readonly revision: number;
  readonly time: string;
  readonly increments: number;
  readonly expiredKeys: number;
  /** The value of `--to` that reproduces this backup on another machine. */
  readonly to: string;
}

/** Tells on stderr what it has chosen. Throws CORRUPTION if the point lies behind a gap or corruption. */
export async function replayToPoint(
  context: Context,
  request: ReplayRequest,
): Promise<{ path: string; backup: Backup; report: ReplayReport }> {
  const { access, point, directory, signal } = request;
  const { place, name } = await locate(context, request.place, access);
  return withStorage(context, place, access, async (storage) => {
    const listing = name === undefined ? await listBackups(storage, true) : undefined;
    tellUnread(context, storage, listing?.backups ?? []);
    const chains = listing?.chains ?? (await chainsBeside(storage, name!));
    const choice = new ChainChoice(storage, access.commandFor);
    const choose: Choose = async (at) =>
      choice.choose(name === undefined ? chains : await choice.chainsFrom(name, chains, at), at);
    const { chain, point: end } = await choose(point);
    context.stderr.write(`the chain begins with ${JSON.stringify(storage.addressOf(chain.name))}\n`);
    return storage.withFile(chain.name, async (fullPath) => {
      using opened = new DisposableStack();
      const reader = opened.adopt(new BackupReader(fullPath), (each) => each.close());
      using replay = new ChainReplay(
        reader,
        await showSteps(context, "checking", reader.check(), signal),
        end,
        directory,
        request.keepsLastEvents,
      );
      await readIncrements(context, replay.read(storage, chain.path), signal);
      const [path, nowMs] = [`${directory}/backup`, Date.now()];
      const { backup, expiredKeys } = await showSteps(context, "writing", replay.write(path, nowMs), signal);
      const { moment, incrementCount: increments } = replay;
      if (replay.host !== undefined)
        context.stderr.write(`its last file was saved by ${withoutControls(replay.host)}\n`);
      context.stderr.write(
        `chose ${describeMoment(moment)}, ${roundedAge(Math.max(0, nowMs - moment.timeMs))} ago, from ${increments} of ` +
          `${chain.path.length} incremental backups; ${keysText(expiredKeys)} expired since\n`,
      );
      const to = await repeatablePoint(replay, point, choose, chain.name);
      return {
        path,
        backup,
        report: { revision: moment.revision, time: backup.createdAt, increments, expiredKeys, to },
      };
    });
  });
}

async function readIncrements(
  context: Context,
  steps: ReturnType<ChainReplay["read"]>,
  signal: AbortSignal,
): Promise<void> {
  const line = new ProgressLine(context.stderr);
  try {
    for await (const progress of steps) {
      signal.throwIfAborted();
      line.show(() => `reading changes: ${percentOf(progress)}`);
    }
  } finally {
    line.clear();
  }
}

/**
 * Returns a `--to` value that repeats this replay: its revision, or its time if the revision would select other users or
 * another backup chain.
 */
async function repeatablePoint(
  replay: ChainReplay,
  { timeMs }: RestorePoint,
  choose: Choose,
  name: string,
): Promise<string> {
  const { revision } = replay.moment;
  if (!replay.hasSkippedUsers && (await chainFor(revision, choose)) === name) return `${revision}`;
  return timeMs === Infinity ? "latest" : new Date(timeMs).toISOString();
}

async function chainFor(revision: number, choose: Choose): Promise<string | undefined> {
  try {
    return (await choose({ ...latestPoint, revision })).chain.name;
  } catch (error) {
    if (error instanceof KvraftError) return undefined;
    throw error;
  }
}
