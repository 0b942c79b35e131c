import { memoryShare } from "../env/memory-limit.ts";
import { ArchivedFile, type BackupStorage, KeyMissing } from "../env/storage/storage.ts";
import { backupStartBytes, readBackupStart } from "../env/tables/backup-start.ts";
import { DecodeError } from "../lib/codec.ts";
import { explanationOf, KvraftError } from "../lib/error.ts";
import type { StateMark } from "../replica/history/change-source.ts";
import { backupOf } from "./backup.ts";
import type { Moment } from "./backup-name.ts";
import type { Increment } from "./chain/increment.ts";
import { incrementEnding, parseIncrementName } from "./chain/increment-name.ts";
import { decodeListed, fetchIncrement } from "./chain/read-chain.ts";
import { fromOldFields, isOldBackup } from "./version-0.1/backup-fields.ts";
import { decodeWriter, type Writer } from "./writer.ts";

/** What a full backup or an increment says of itself. */
export interface FileHead
  extends Moment,
    StateMark,
    Partial<Pick<Increment, "chain" | "stamp" | "bytesBefore">> {
  readonly errorKind?: undefined;
  readonly checksum: string;
  readonly writer?: Writer | undefined;
  /** The cluster id. Only a full backup stores it. */
  readonly clusterId?: string;
  /** The number of keys. Only a full backup stores it. */
  readonly keys?: number;
}

export interface UnreadHead {
  readonly errorKind: "missing" | "damaged" | "archived" | "no key" | "too new";
  readonly problem: string;
}

/** So many files are fetched at once, and fewer with little memory. */
const concurrencyMax = 16;

/** Reads the heads of a storage's files, each once: the first pages of a full backup, and all of an increment. */
export class FileHeads {
  readonly #storage: () => Promise<Pick<BackupStorage, "read" | "readStart">>;
  readonly #heads = new Map<string, FileHead>();

  constructor(storage: () => Promise<Pick<BackupStorage, "read" | "readStart">>) {
    this.#storage = storage;
  }

  /** Rejects only if the storage fails. */
  async read(name: string): Promise<FileHead | UnreadHead> {
    const head = this.#heads.get(name) ?? (await this.#fetch(name).catch(unreadHeadOf));
    if (head.errorKind === undefined) this.#heads.set(name, head);
    return head;
  }

  /** Returns undefined for a file that cannot be read, for whatever reason. */
  async find(name: string | undefined): Promise<FileHead | undefined> {
    if (name === undefined) return undefined;
    const head = await this.read(name).catch((error: unknown) => {
      if (!(error instanceof KvraftError)) throw error;
      return undefined;
    });
    return head !== undefined && head.errorKind === undefined ? head : undefined;
  }

  async readAll(names: readonly string[]): Promise<(FileHead | UnreadHead)[]> {
    const heads: (FileHead | UnreadHead)[] = [];
    const concurrency = Math.max(1, memoryShare(concurrencyMax));
    for (let at = 0; at < names.length; at += concurrency)
      heads.push(...(await Promise.all(names.slice(at, at + concurrency).map((name) => this.read(name)))));
    return heads;
  }

  forget(name: string): void {
    this.#heads.delete(name);
  }

  async #fetch(name: string): Promise<FileHead | UnreadHead> {
    const storage = await this.#storage();
    const listed = name.endsWith(incrementEnding) ? parseIncrementName(name) : undefined;
    const missing = { errorKind: "missing", problem: "it is gone" } as const;
    if (listed !== undefined) {
      const content = await fetchIncrement(storage, name);
      if (content === undefined) return missing;
      const { blocks: _blocks, ...head } = await decodeListed(listed, content);
      return head;
    }
    const start = await storage.readStart(name, backupStartBytes);
    if (start === undefined) return missing;
    const found = readBackupStart(start.bytes);
    if (found === undefined) throw new DecodeError("the file does not begin with the header of a backup");
    if (start.total < found.bytes) throw new DecodeError("it is cut short");
    const { fields } = found;
    const { createdAt, clusterId, revision, index, term, level, clockMs, keys } = backupOf(
      name,
      isOldBackup(fields) ? fromOldFields(fields) : fields,
    );
    return {
      ...{ clusterId, revision, index, term, level, clockMs, keys },
      timeMs: Date.parse(createdAt) || 0,
      checksum: String(fields.get("checksum")),
      writer: fields.has("writer") ? decodeWriter(String(fields.get("writer"))) : undefined,
    };
  }
}

/** Asks by a read, because a listing may lack a new file, or still show a removed one. Rejects if the storage fails. */
export function isGone(storage: Pick<BackupStorage, "readStart">, name: string): Promise<boolean> {
  return storage.readStart(name, 1).then(
    (start) => start === undefined,
    (error: unknown) => unreadHeadOf(error).errorKind === "missing",
  );
}

/** Returns what an error says of the file that was read. Throws it again if it is about the storage. */
export function unreadHeadOf(error: unknown): UnreadHead {
  if (error instanceof DecodeError) return { errorKind: "damaged", problem: error.message };
  if (!(error instanceof KvraftError)) throw error;
  const { problem } = explanationOf(error);
  if (error instanceof ArchivedFile) return { errorKind: "archived", problem: "it lies in cold storage" };
  if (error instanceof KeyMissing) return { errorKind: "no key", problem };
  if (error.code === "CORRUPTION") return { errorKind: "damaged", problem };
  if (error.code === "FORMAT" || error.code === "LEVEL") return { errorKind: "too new", problem };
  throw error;
}
