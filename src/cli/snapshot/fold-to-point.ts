/** What `--to` does: it makes an ordinary backup of one moment of a continuous backup. */
import type { Backup } from "../../backup/backup.ts";
import { BackupReader } from "../../backup/backup-reader.ts";
import { type Chain, describeMoment } from "../../backup/chain/chains.ts";
import { chainsFrom, chooseChain, latestPoint, type RestorePoint } from "../../backup/chain/choice.ts";
import { Fold } from "../../backup/chain/fold.ts";
import { chainsBeside, listBackups } from "../../backup/listing.ts";
import { KvraftError } from "../../lib/error.ts";
import type { S3Service } from "../../lib/s3-address.ts";
import { roundedAge } from "../../lib/text.ts";
import type { Context } from "../context.ts";
import { keysText } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { locate, withStorage } from "./places.ts";
import { showSteps } from "./show-steps.ts";

interface FoldRequest {
  readonly place: string;
  readonly service: S3Service;
  readonly point: RestorePoint;
  /** It takes the new backup, and temporary files. */
  readonly folder: string;
  readonly signal: AbortSignal;
}

type Choose = (point: RestorePoint) => Chain & { readonly name: string };

/** The field `point` in JSON. */
export interface FoldReport {
  readonly revision: number;
  readonly time: string;
  readonly increments: number;
  readonly expiredKeys: number;
  /** The `--to` that gives the same backup on another machine. */
  readonly to: string;
}

/** Tells on stderr what it has chosen. Throws CORRUPTION if the point lies behind a gap or damage. */
export async function foldToPoint(
  context: Context,
  request: FoldRequest,
): Promise<{ path: string; backup: Backup; report: FoldReport }> {
  const { service, point, folder, signal } = request;
  const { place, name } = await locate(context, request.place, service);
  return withStorage(context, place, service, async (storage) => {
    const chains =
      name === undefined ? (await listBackups(storage, true)).chains : await chainsBeside(storage, name);
    const choose: Choose = (at) =>
      chooseChain(name === undefined ? chains : chainsFrom(name, chains, at), at, (each) =>
        storage.addressOf(each),
      );
    const chain = choose(point);
    context.stderr.write(`the chain begins with ${JSON.stringify(storage.addressOf(chain.name))}\n`);
    return storage.withFile(chain.name, async (fullPath) => {
      using opened = new DisposableStack();
      const reader = opened.adopt(new BackupReader(fullPath), (each) => each.close());
      using fold = new Fold(
        reader,
        await showSteps(context, "checking", reader.check(), signal),
        point,
        folder,
      );
      await readIncrements(context, fold.read(storage, chain.path), signal);
      const [path, nowMs] = [`${folder}/backup`, Date.now()];
      const { backup, expiredKeys } = await showSteps(context, "writing", fold.write(path, nowMs), signal);
      const { moment, incrementCount: increments } = fold;
      context.stderr.write(
        `chose ${describeMoment(moment)}, ${roundedAge(Math.max(0, nowMs - moment.timeMs))} ago, from ${increments} of ` +
          `${chain.path.length} increments; ${keysText(expiredKeys)} expired since\n`,
      );
      const to = repeatablePoint(fold, point, choose, chain.name);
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
  steps: ReturnType<Fold["read"]>,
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

/** Returns the revision of a fold, or its point where the revision would mean other users or another chain. */
function repeatablePoint(fold: Fold, { timeMs }: RestorePoint, choose: Choose, name: string): string {
  const { revision } = fold.moment;
  if (!fold.hasSkippedUsers && chainFor(revision, choose) === name) return `${revision}`;
  return timeMs === Infinity ? "latest" : new Date(timeMs).toISOString();
}

function chainFor(revision: number, choose: Choose): string | undefined {
  try {
    return choose({ ...latestPoint, revision }).name;
  } catch (error) {
    if (error instanceof KvraftError) return undefined;
    throw error;
  }
}
