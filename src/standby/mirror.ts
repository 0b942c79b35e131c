import { ServiceError } from "../api/service-error.ts";
import { type Bytes, emptyBytes, fromUtf8 } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import { followCommand } from "../wire/command.ts";
import { type FollowFields, followOutcome } from "../wire/commands/follow.ts";
import type { StateChange } from "../wire/history/state-change.ts";
import { encodeMirrored } from "../wire/standby/mirrored-changes.ts";
import { unknownPosition } from "../wire/standby/source-position.ts";
import { changedBytesMax, clearedBytesMax } from "../wire/state-limits.ts";
import { checkChange, checkRoom, finalHalt } from "./admission.ts";
import type { StandbyHost } from "./host.ts";
import { divergence, type FeedBatch } from "./source.ts";

/** The size of one `follow` command. A larger batch is split into several commands. */
const commandBytes = 3 * 1024 * 1024;
const pendingBytesMax = 8 * 1024 * 1024;
const pendingMax = 32;
/** The limit for one revision, which must fit into one memtable. No revision of a kvraft source is this large. */
const revisionBytesMax = 2 * (clearedBytesMax + changedBytesMax);
/** While nothing changes, the leader commits this often that the standby is current, so that all members know the lag. */
const noteEveryMs = 750;

/** Given with a batch if the standby has all of the source's writes, as of `atMs`, once the batch is applied. */
export interface BatchFreshness {
  readonly atMs: number;
  readonly bridgeMs: number;
}

/** Commits the batches of one feed in a pipeline. After a failure, the standby's state ends with a complete revision. */
export class Mirror {
  readonly #host: StandbyHost;
  readonly #epoch: number;
  readonly #pending: { readonly bytes: number; readonly done: Promise<void> }[] = [];
  /** Resolves when all steps so far have ended. The promise never rejects: an error goes to `#failure`. */
  #done: Promise<void> = Promise.resolve();
  #failure: { readonly error: unknown } | undefined;
  #after: number;
  #number: number;
  #isFirst = true;
  /** The size of the committed parts of a revision whose last part has not been proposed yet. */
  #storedBytes = 0;
  #notedAtMs = Number.NEGATIVE_INFINITY;

  /** The feed must begin at the state that the replica has when this constructor runs. */
  constructor(host: StandbyHost) {
    const { env, replica } = host;
    this.#host = host;
    this.#epoch = replica.machine.role.epoch;
    this.#after = replica.machine.progress.lastCommand;
    this.#number = env.random32() * 2 ** 20 + (env.random32() >>> 12);
  }

  /**
   * Proposes a batch, and resolves when the pipeline can take another batch. `applied` is called once the batch is applied,
   * and is awaited before the callbacks of later batches.
   */
  async add(
    batch: FeedBatch,
    freshness: BatchFreshness | undefined,
    applied: () => Promise<void> | void,
  ): Promise<void> {
    this.#throwFailure();
    const { env, config, replica } = this.#host;
    const bytes = batch.changes.reduce((sum, change) => sum + bytesOf(change), 0);
    if (batch.changes.length > 0) checkRoom(replica, bytes);
    for (const change of batch.changes) checkChange(change, config, replica.machine.featureLevel);
    const nowMs = env.clock.monotonicMs();
    const isNoted = freshness === undefined || nowMs - this.#notedAtMs < noteEveryMs;
    if (batch.changes.length > 0 || this.#storedBytes > 0 || !isNoted) this.#propose(batch, freshness, nowMs);
    this.#then(0, applied);
    const pending = this.#pending;
    while (
      pending.length > pendingMax ||
      pending.reduce((sum, { bytes }) => sum + bytes, 0) > pendingBytesMax
    )
      await pending.shift()!.done;
    this.#throwFailure();
  }

  /** Commits that the position in the source's log is unknown, so that the next feed compares only the revision. */
  forgetPosition(): Promise<void> {
    this.#commit(emptyBytes, { position: unknownPosition });
    return this.finish();
  }

  /** Resolves when all batches are applied. */
  async finish(): Promise<void> {
    await this.#done;
    this.#throwFailure();
  }

  #propose({ changes, position }: FeedBatch, freshness: BatchFreshness | undefined, nowMs: number): void {
    const writer = new ByteWriter();
    for (const change of changes) {
      if (writer.length > 0 && writer.length + bytesOf(change) > commandBytes)
        this.#commit(writer.take(), {});
      encodeMirrored(writer, change);
    }
    if (freshness !== undefined) this.#notedAtMs = nowMs;
    const ageMs = freshness && Math.max(0, Math.ceil(nowMs - freshness.atMs));
    this.#commit(writer.view(), { position, ageMs, bridgeMs: freshness?.bridgeMs ?? 0 });
  }

  #commit(bytes: Bytes, fields: Partial<FollowFields>): void {
    this.#storedBytes = fields.position === undefined ? this.#storedBytes + bytes.length : 0;
    if (this.#storedBytes > revisionBytesMax)
      throw finalHalt(`one revision of the source has more than ${revisionBytesMax} bytes`, "seed it again");
    const number = ++this.#number;
    const turn = { epoch: this.#epoch, after: this.#after, number, isFirst: this.#isFirst };
    const nothing = { position: undefined, ageMs: undefined, bridgeMs: 0, changes: [] };
    const result = this.#host.propose(followCommand({ ...turn, ...nothing, ...fields, bytes }));
    // If an earlier command fails first, nobody awaits this result.
    result.catch(() => {});
    this.#after = number;
    this.#isFirst = false;
    this.#then(bytes.length, async () => {
      const { payload } = await result;
      if (payload[0] === followOutcome.differs) throw divergence(fromUtf8(payload.subarray(1)));
      if (payload[0] === followOutcome.late) throw new ServiceError("ErrBusy", "Another command came first");
    });
  }

  #then(bytes: number, step: () => Promise<void> | void): void {
    this.#done = this.#done
      .then(() => (this.#failure === undefined ? step() : undefined))
      .catch((error: unknown) => {
        this.#failure = { error };
      });
    this.#pending.push({ bytes, done: this.#done });
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}

function bytesOf(change: StateChange): number {
  return change.kind === "put" ? change.key.length + change.record.value.length : 0;
}
