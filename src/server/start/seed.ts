import { formatAddresses } from "../../address/address.ts";
import { kindOfRow } from "../../backup/state-row.ts";
import type { Logger, ServerConfig } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import { Backoff } from "../../env/tasks/backoff.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { eventPrefix, leasePrefix, usersPrefix } from "../../kv/keys.ts";
import { decodeLeaseTimes, encodeLeaseTimes, noDeadlineMs } from "../../kv/lease/lease-rows.ts";
import { encodeMeta, readMeta } from "../../kv/meta.ts";
import { noProgress } from "../../kv/standby/progress.ts";
import { noBackupRecord } from "../../kv/stored-backup-record.ts";
import { decodeRows, writeRow } from "../../leveldb/install/row-chunk.ts";
import { decodeRecord, encodeRecord } from "../../leveldb/record.ts";
import { type Bytes, copyBytes, equalBytes } from "../../lib/bytes.ts";
import { ByteWriter, DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { roundedAge } from "../../lib/text.ts";
import { names } from "../../offline/layout.ts";
import { installState } from "../../offline/restore.ts";
import { beginSeed } from "../../offline/seed-files.ts";
import type { Origin } from "../../replica/datadir/identity.ts";
import { noId } from "../../rpc/hello.ts";
import { openPortProblemOf, recordSizeProblemOf } from "../../standby/admission.ts";
import { haltedPauseMsMax } from "../../standby/leader-task.ts";
import {
  forcePromotion,
  LastingHalt,
  SourceError,
  type SourceSnapshot,
  type StandbySource,
} from "../../standby/source.ts";
import { SpooledFeed } from "../../standby/spooled-feed.ts";
import { ownCluster } from "../../standby/standby.ts";
import { standbyLevel } from "../../wire/feature-level.ts";
import { plainPrimary } from "../../wire/standby/role-record.ts";
import { decodeUserRow } from "../../wire/users/user-rows.ts";
import { seedChecksum } from "./formation-answers.ts";
import { startProgress } from "./start-progress.ts";

const [pauseMsMin, pauseMsMax] = [250, 2_000];
/** If a seed fails after this many bytes, the retry waits longer: the copy has loaded the source, and may fail again. */
const [costlyBytes, costlyPauseMs] = [64 * 1024 * 1024, 30_000];
/** If snapshots fail twice in a row with the same message, the pause doubles from `costlyPauseMs` up to this limit. */
const repeatedPauseMsMax = 3_600_000;
const collectEveryBytes = 16 * 1024 * 1024;
/** Both sites usually have `standby.of`, so a primary that has lost its disks tries to seed itself from its standby. */
const ifLostPrimary =
  `If none is, because this site has lost all its data, ${forcePromotion} at the site with the newest data. ` +
  "The empty servers can then start as its standby";

/** Fills the store of a standby's first server from a snapshot of the source. It tries until that works. */
export class Seed {
  /** How far it has got, or what it waits for. */
  stage: string;
  readonly #env: Env;
  readonly #config: ServerConfig;
  readonly #source: StandbySource;
  readonly #log: Logger;
  readonly #scope: Scope;
  #spooled: SpooledFeed | undefined;
  #copiedBytes = 0;
  /** Whether the last attempt has received a part of a snapshot. */
  #hasFetched = false;

  constructor(env: Env, config: ServerConfig, source: StandbySource, log: Logger) {
    this.#env = env;
    this.#scope = new Scope(env.clock);
    this.#config = config;
    this.#source = source;
    this.#log = log;
    this.stage = `This server asks ${config.standby!.of} for a snapshot, to seed a standby`;
  }

  /** Resolves when the store is durable, or with undefined after `stop`. Rejects with a KvraftError. */
  async run(): Promise<Origin | undefined> {
    let told = "";
    let snapshotFailure: string | undefined;
    const repeated = new Backoff(costlyPauseMs, repeatedPauseMsMax);
    for (const backoff = new Backoff(pauseMsMin, pauseMsMax); !this.#scope.isClosed;)
      try {
        await this.#copy();
        return {
          checksum: seedChecksum,
          servers: formatAddresses(this.#config.servers),
          level: standbyLevel,
        };
      } catch (error) {
        this.#spooled?.close();
        if (this.#scope.isClosed) break;
        if (!(error instanceof SourceError || error instanceof DecodeError)) throw error;
        const why =
          error instanceof DecodeError ? `The snapshot is corrupt: ${error.message}` : error.message;
        const isUnreachable = error instanceof SourceError && error.trouble.kind === "unreachable";
        const wayOut = isUnreachable
          ? ". Check that standby.of names another cluster than this one, and that it runs"
          : "";
        this.stage = `This server waits to seed a standby. ${why}${wayOut}`;
        const kind = isUnreachable ? "unreachable" : why;
        if (kind !== told) this.#log("warn", this.stage);
        told = kind;
        const isRepeated = this.#hasFetched && why === snapshotFailure;
        snapshotFailure = this.#hasFetched ? why : undefined;
        if (error instanceof LastingHalt) await this.#waitWhile(error);
        else if (isRepeated) await this.#waitFor(repeated.next());
        else {
          const pauseMs = backoff.next(isUnreachable ? pauseMsMax : haltedPauseMsMax);
          await this.#scope.sleep(Math.max(pauseMs, this.#copiedBytes > costlyBytes ? costlyPauseMs : 0));
        }
      }
    return undefined;
  }

  /** Passes the connection to the source, and the changes spooled during the seed, on to the node. */
  handOver(): { readonly source: StandbySource; readonly spooled: SpooledFeed | undefined } {
    return { source: this.#source, spooled: this.#spooled };
  }

  stop(): void {
    this.#scope.close();
    this.#spooled?.close();
    this.#source.close();
  }

  /** Waits until the cause has gone. A source that cannot be asked would give no snapshot either, so the wait goes on. */
  async #waitWhile(halt: LastingHalt): Promise<void> {
    const persists = (): Promise<boolean> =>
      halt.persists().catch((error: unknown) => {
        if (!(error instanceof SourceError)) throw error;
        return error.trouble.kind === "unreachable";
      });
    do await this.#scope.sleep(haltedPauseMsMax);
    while (!this.#scope.isClosed && (await persists()));
  }

  #waitFor(pauseMs: number): Promise<unknown> {
    this.stage += `. The next attempt follows a pause of ${roundedAge(pauseMs)}, or a restart of this server`;
    this.#log("warn", this.stage);
    return this.#scope.sleep(pauseMs);
  }

  /** Throws if a record is beyond this server's limits. The halt lasts until the source has changed that record. */
  #checkSizes(viewedKey: Bytes, valueBytes: number): void {
    const { limits } = this.#config;
    const problem = recordSizeProblemOf(viewedKey, valueBytes, limits);
    if (problem === undefined) return;
    const key = copyBytes(viewedKey);
    throw new LastingHalt(problem, async () => {
      const [row] = (await this.#source.page(0, key)).rows;
      if (row === undefined || !equalBytes(row.key, key)) return false;
      return recordSizeProblemOf(key, row.record.value.length, limits) !== undefined;
    });
  }

  async #copy(): Promise<void> {
    const [env, config] = [this.#env, this.#config];
    const { of } = config.standby!;
    [this.#copiedBytes, this.#hasFetched] = [0, false];
    const state = await this.#source.describe();
    if (state.role !== "primary")
      throw new SourceError(
        "halted",
        `The source ${of} is ${state.role === "fenced" ? "fenced" : "a standby itself"}, so it may lack writes. ` +
          (state.other === undefined ? "" : `The last primary that it knows is ${state.other.address}. `) +
          `If another site is the primary now, set standby.of to it. ${ifLostPrimary}`,
      );
    this.#checkOpen();
    const directory = beginSeed(env, config.dataDir);
    const [beganMs, beganWallMs] = [env.clock.monotonicMs(), env.clock.wallMs()];
    const reader = {
      own: ownCluster(noId, config),
      lagMs: () => env.clock.monotonicMs() - beganMs,
      users: () => undefined,
    };
    const spooled = new SpooledFeed(env, this.#source, reader, `${directory}/changes`);
    this.#spooled = spooled;
    const first = await spooled.begin();
    const show = this.#progress(spooled);
    using snapshot = await this.#source.snapshot(directory, show);
    if (snapshot.clusterId !== first.clusterId || snapshot.clusterId !== state.clusterId)
      throw new SourceError(
        "halted",
        `The servers of ${of} belong to more than one cluster; correct standby.of`,
      );
    if (snapshot.mark < first.mark)
      throw new SourceError("unreachable", `The member of ${of} that gave the snapshot is behind the others`);
    show("copying", 0, snapshot.bytes);
    spooled.continueAfter(snapshot);
    const content = { bytes: snapshot.bytes, level: Math.max(snapshot.level, standbyLevel) };
    await installState(
      `${config.dataDir}/${names.store}`,
      this.#chunks(snapshot, beganWallMs),
      snapshot.revision,
      content,
      {
        env,
        progress: ({ done, total }) => show("copying", done, total),
      },
    );
    show("copying", 1, 1);
    this.#log("info", `seeded the standby from ${of} at revision ${snapshot.revision}`);
  }

  #checkOpen(): void {
    if (this.#scope.isClosed) throw new SourceError("unreachable", "The seed was stopped");
  }

  #progress(spooled: SpooledFeed): (stage: string, done: number, total: number) => void {
    const doing = `seeding the standby from ${this.#config.standby!.of}`;
    const logged = startProgress(
      this.#env.clock,
      (line) => this.#log("info", `${doing}: ${line}`),
      undefined,
    );
    return (stage, done, total) => {
      this.#hasFetched = true;
      this.#checkOpen();
      if (spooled.failure !== undefined) throw spooled.failure;
      logged(stage)({ done, total });
      this.stage = `This server is ${doing}: ${stage}, ${Math.floor((100 * done) / Math.max(1, done, total))} %`;
    };
  }

  /**
   * Yields the rows of the source's snapshot, without those that belong to the source's cluster alone, and with the
   * standby's role.
   */
  async *#chunks(snapshot: SourceSnapshot, wallMs: number): AsyncGenerator<Bytes> {
    let [hasMeta, isAuthEnabled] = [false, false];
    for await (const chunk of snapshot.chunks) {
      const writer = new ByteWriter(chunk.length);
      for (const row of decodeRows(chunk)) {
        const { key } = row;
        const [kind, stored] = [kindOfRow(row), decodeRecord(row.record)];
        let { value } = stored;
        if (kind === "left out" && key[0] !== eventPrefix) continue;
        if (kind === "user") this.#checkSizes(key.subarray(1), value.length);
        else if (kind === "meta") [hasMeta, value] = [true, this.#metaOf(value, snapshot, wallMs)];
        else if (key[0] === leasePrefix)
          value = encodeLeaseTimes({ ...decodeLeaseTimes(value), deadlineMs: noDeadlineMs });
        else if (key[0] === usersPrefix) isAuthEnabled ||= isEnabling(key, value);
        writeRow(
          writer,
          value === stored.value ? row : { ...row, record: encodeRecord({ ...stored, value }) },
        );
      }
      const before = this.#copiedBytes;
      this.#copiedBytes += chunk.length;
      if (Math.floor(before / collectEveryBytes) < Math.floor(this.#copiedBytes / collectEveryBytes))
        this.#env.collect?.();
      if (writer.length > 0) yield writer.take();
    }
    if (!hasMeta) throw new DecodeError("the source's snapshot has no record of its revision");
    const problem = openPortProblemOf(this.#config, isAuthEnabled);
    if (problem !== undefined) throw new KvraftError("CONFIG", problem);
  }

  #metaOf(stored: Bytes, { clusterId, revision, position }: SourceSnapshot, currentWallMs: number): Bytes {
    const meta = readMeta({ get: () => stored });
    const { kind, of: address } = this.#config.standby!;
    return encodeMeta({
      ...meta,
      ...{
        level: Math.max(meta.level, standbyLevel),
        revision,
        compactRevision: revision,
        purgeIndex: 0,
        hash: 0,
        bornFloorMs: 0,
      },
      incarnation: undefined,
      backups: noBackupRecord,
      standby: {
        role: { ...plainPrimary, version: 1, role: "following", other: { kind, clusterId, address } },
        progress: { ...noProgress, position, currentLeaseMs: meta.clockMs, currentWallMs },
      },
    });
  }
}

function isEnabling(key: Bytes, value: Bytes): boolean {
  const row = decodeUserRow(key, value);
  return row.kind === "meta" && row.isEnabled;
}
