/** The restore test: the cluster checks that the files in the backup storage can be restored. */

import { freeDiskBytes } from "../../env/process-usage.ts";
import { roomCheckOf } from "../../env/spool.ts";
import { chooseSpool, clearSpool } from "../../env/spool-directory.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";
import { inTemporaryDirectory } from "../../env/storage/temporary-directory.ts";
import { type Bytes, equalBytes } from "../../lib/bytes.ts";
import { explanationOf, KvraftError, messageOf } from "../../lib/error.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import {
  type BackupName,
  clusterKeyOf,
  clusterPrefix,
  compareMoments,
  formatBackupName,
  parseBackupName,
} from "../backup-name.ts";
import { BackupReader } from "../backup-reader.ts";
import { chainPrefixIn, listChains, unabridged } from "../chain/chain-list.ts";
import { ChainReplay } from "../chain/chain-replay.ts";
import { type Chain, chainsOf } from "../chain/chains.ts";
import { latestPoint } from "../chain/point.ts";
import { isGone, unreadHeadOf } from "../file-heads.ts";
import { type JobHost, toEnd } from "./backup-job.ts";
import type { LastBackup } from "./backup-record.ts";
import type { JobSetup } from "./job-storage.ts";

export interface TestOrder {
  /** The full backup of the current chain. */
  readonly full: BackupName;
  /** The previous chain and its known end, because a listing cannot show that a chain has lost its last files. */
  readonly previous: LastBackup["previous"];
  /** The setting `backup.keep`. */
  readonly keep: number;
  /** The full backups of the chains that are known to be corrupt. */
  readonly damaged: readonly string[];
  /** Files up to this revision may be encrypted with a key that the servers no longer have. */
  readonly keyRevision: number;
}

export interface TestResult {
  /** The outcome is `postponed` if the test has given way, or the listing does not yet show the files that it needs. */
  readonly outcome: "passed" | "failed" | "skipped" | "postponed";
  /** Empty if the test has passed. */
  readonly problem: string;
  /** The full backup of the chain that has failed. */
  readonly chain?: string;
}

/**
 * The test needs this multiple of a chain's size: for the download, its decrypted copy, the changed keys, and the result.
 */
const roomFactor = 4;
const rowsPerSign = 256;
const passed: TestResult = { outcome: "passed", problem: "" };
const postponed: TestResult = { outcome: "postponed", problem: "" };

/**
 * Restores the current chain to its end. Then replays the previous chain up to the current full backup, which must have the
 * same keys and records. After a gap, the previous chain is replayed to its end. Without incremental backups, the oldest
 * backup is checked instead. The work blocks the event loop, so it runs in a helper process: see `job-process.ts`.
 */
export async function runRestoreTest(
  { spool }: JobSetup,
  order: TestOrder,
  host: JobHost,
): Promise<TestResult> {
  clearSpool(spool.dataDir, "test");
  try {
    const { parent, prefix } = await chooseSpool(spool, "test");
    const run = async (room: string) =>
      new RestoreTest(await host.openStorage({ room }), order, room, host).run();
    return await inTemporaryDirectory(run, prefix, parent);
  } catch (error) {
    return { outcome: "skipped", problem: messageOf(error) };
  }
}

class RestoreTest {
  readonly #storage: BackupStorage;
  readonly #order: TestOrder;
  readonly #room: string;
  readonly #moved: () => void;
  #rowCount = 0;

  constructor(storage: BackupStorage, order: TestOrder, room: string, { moved }: JobHost) {
    this.#storage = storage;
    this.#order = order;
    this.#room = room;
    const checkRoom = roomCheckOf(room);
    this.#moved = () => {
      moved();
      checkRoom(0);
    };
  }

  /** Runs the test. Rejects if the test cannot decide whether the backups are intact. */
  async run(): Promise<TestResult> {
    const { full, previous, keep, damaged } = this.#order;
    const name = formatBackupName(full);
    const unlisted = new Set([name, previous?.name, previous?.end]);
    const { files, abridged } = await listChains(this.#storage, clusterPrefix(full), (each) =>
      unlisted.delete(each),
    );
    const listed = chainsOf(files, abridged).filter(
      (chain) => clusterKeyOf(chain.full) === clusterKeyOf(full) && chain.name !== undefined,
    );
    const mayBeRemoved = (chain: BackupName): boolean =>
      listed.filter((each) => compareMoments(each.full, chain) > 0).length >= keep;
    const expected = [{ name, end: name }];
    if (
      previous !== undefined &&
      !damaged.includes(previous.name) &&
      !mayBeRemoved(parseBackupName(previous.name)!)
    )
      expected.push(previous);
    for (const chain of expected)
      for (const file of [chain.name, chain.end])
        if (
          file !== chain.name && abridged.has(chainPrefixIn(file))
            ? unlisted.has(file)
            : !files.some((each) => each.name === file)
        )
          return this.#unlisted(chain.name, file);
    const own = listed.filter((chain) => chain.name === name || !damaged.includes(chain.name!));
    const older = own.slice(
      0,
      own.findIndex((chain) => chain.name === name),
    );
    const present = await unabridged(this.#storage, own[older.length]!);
    const last = older.find((chain) => chain.name === previous?.name) ?? older.at(-1);
    const chosen = last?.increments.length ? last : older[0];
    const other = chosen && (await unabridged(this.#storage, chosen));
    if (other !== undefined && mayBeRemoved(other.full) && (await isGone(this.#storage, other.name!)))
      return postponed;
    const overlaps =
      other !== undefined &&
      other.path.length > 0 &&
      other.full.revision <= full.revision &&
      other.reach.revision >= full.revision;
    const bytesOf = (chain?: Chain) =>
      (chain?.path ?? []).reduce(
        (sum, { bytes }) => sum + bytes,
        files.find((file) => file.name === chain?.name)?.bytes ?? 0,
      );
    this.#checkRoom(roomFactor * Math.max(bytesOf(present), bytesOf(other)));
    return this.#judge(present, () =>
      this.#withReplay(present, Infinity, async (replay, reader) => {
        const path = `${this.#room}/restored`;
        toEnd(replay.write(path, 0), this.#stepped);
        if (other === undefined) return passed;
        return this.#judge(other, () =>
          this.#withReplay(other, overlaps ? full.revision : Infinity, async (earlier) =>
            overlaps ? this.#compare(earlier, reader, other) : passed,
          ),
        );
      }),
    );
  }

  async #unlisted(chain: string, file: string): Promise<TestResult> {
    const isLost = await isGone(this.#storage, file);
    return isLost ? failed(chain, `${this.#storage.addressOf(file)} is gone`) : postponed;
  }

  readonly #stepped = (): void => {
    if (++this.#rowCount % rowsPerSign === 0) this.#moved();
  };

  #checkRoom(bytes: number): void {
    const freeBytes = freeDiskBytes(this.#room) ?? Infinity;
    if (bytes > freeBytes / 2)
      throw new Error(
        `it needs about ${bytes} bytes, more than half of the ${freeBytes} that are free; ` +
          "free space in the data directory or in TMPDIR",
      );
  }

  /** Runs `test`, and turns an error about the files of `chain` into a test result. */
  async #judge(chain: Chain, test: () => Promise<TestResult>): Promise<TestResult> {
    try {
      return await test();
    } catch (error) {
      const isMissing = error instanceof KvraftError && error.code === "NOT_FOUND";
      const { errorKind } = isMissing ? { errorKind: "missing" } : unreadHeadOf(error);
      const isPresent = chain.name === formatBackupName(this.#order.full);
      // The operator has archived an old backup, or has retired its key. Neither is a failure.
      if (
        !isPresent &&
        (errorKind === "archived" ||
          (errorKind === "no key" && chain.full.revision <= this.#order.keyRevision))
      )
        return passed;
      if (errorKind === "archived" || errorKind === "too new") throw error;
      const { action, problem } = explanationOf(error as KvraftError);
      return failed(
        chain.name!,
        action === undefined || action.startsWith("reach") ? problem : `cannot ${action}: ${problem}`,
      );
    }
  }

  async #withReplay(
    { name, path, stranded }: Chain,
    revision: number,
    use: (replay: ChainReplay, reader: BackupReader) => Promise<TestResult>,
  ): Promise<TestResult> {
    const storage = this.#storage;
    if (stranded !== undefined)
      return failed(name!, `incremental backup ${path.length + 1} of ${storage.addressOf(name!)} is gone`);
    return storage.withFile(name!, async (file) => {
      using opened = new DisposableStack();
      const reader = opened.adopt(new BackupReader(file), (each) => each.close());
      using replay = new ChainReplay(
        reader,
        toEnd(reader.check(), this.#moved),
        { ...latestPoint, revision },
        this.#room,
      );
      for await (const _ of replay.read(storage, path)) this.#moved();
      return await use(replay, reader);
    });
  }

  #compare(replay: ChainReplay, next: BackupReader, { name }: Chain): TestResult {
    using replayed = replay.keys();
    let isEqual = replay.moment.revision === next.backup.revision;
    for (const row of next.rows()) {
      if ("storeKey" in row) continue;
      const { done, value } = replayed.next();
      isEqual &&= !done && equalBytes(value.key, row.key) && isSameRecord(value.record, row);
      if (!isEqual) break;
      this.#stepped();
    }
    if (isEqual && replayed.next().done) return passed;
    // Do not name the differing key: a key's name may be a secret, and this text appears in the status.
    const problem = `gives other keys at revision ${next.backup.revision} than the next full backup has`;
    return failed(name!, `the chain of ${this.#storage.addressOf(name!)} ${problem}`);
  }
}

function failed(chain: string, problem: string): TestResult {
  return { outcome: "failed", problem, chain };
}

function isSameRecord(a: KeyRecord, b: KeyRecord & { readonly key: Bytes }): boolean {
  const fields = ["created", "modified", "count", "lease", "expires"] as const;
  return fields.every((field) => a[field] === b[field]) && equalBytes(a.value, b.value);
}
