import type { DiskFile } from "../env/disk/disk.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { ByteReader, ByteWriter } from "../lib/codec.ts";
import { createScratchFile, ignoringDiskErrors, keptScratchPaths } from "./datadir/scratch.ts";
import type { MemberContext } from "./member-context.ts";

/** A kill loses at most this much of the waited time. */
const saveEveryMs = 60_000;
/**
 * One tick adds at most this many ms to the wait. A longer gap is a suspension or a clock jump, which does not test the
 * release.
 */
const stepMsMax = 5_000;
const recordBytes = 20;

/**
 * How long this member has run its release in a cluster whose members were all upgraded. The file carries that time from one
 * boot to the next, and no further, so the boot of any other release starts the wait anew without knowing the file:
 *
 *     record = crc u32 over the release and the rest, boot number u32, boot id, waited seconds u32
 *
 * The file is never synced, and its errors are ignored, because its loss only makes the wait longer.
 */
export class UpgradeWait {
  readonly #replica: MemberContext;
  readonly #path: string;
  #waitedMs: number;
  #savedMs: number | undefined;
  #tickedAtMs: number | undefined;
  #file: DiskFile | undefined;

  constructor(replica: MemberContext) {
    this.#replica = replica;
    this.#path = `${replica.config.dataDir}/${keptScratchPaths.upgradeWait}`;
    this.#waitedMs = ignoringDiskErrors(() => this.#load()) ?? 0;
  }

  get waitedMs(): number {
    return Math.floor(this.#waitedMs);
  }

  /** Counts the time since the last call, if `isCounted`. */
  tick(isCounted: boolean): void {
    const nowMs = this.#replica.clock.monotonicMs();
    if (isCounted) this.#waitedMs += Math.min(stepMsMax, nowMs - (this.#tickedAtMs ?? nowMs));
    this.#tickedAtMs = nowMs;
    if (this.#savedMs === undefined || this.#waitedMs - this.#savedMs >= saveEveryMs) this.#save();
  }

  reset(): void {
    if (this.#waitedMs === 0) return;
    this.#waitedMs = 0;
    this.#save();
  }

  close(): void {
    if (this.#file === undefined) return;
    this.#save();
    ignoringDiskErrors(() => this.#file!.close());
  }

  #load(): number {
    const [{ disk }, { boots }] = [this.#replica.env, this.#replica.directory];
    const bytes = disk.read(this.#path);
    if (bytes?.length !== recordBytes) return 0;
    const reader = new ByteReader(bytes);
    if (reader.u32() !== crc32(bytes.subarray(4), this.#seed)) return 0;
    const boot = { number: reader.u32(), id: reader.id() };
    const isUnbroken = boot.number >= boots.boot.number - 1 && boots.holds(boot);
    return isUnbroken ? 1000 * reader.u32() : 0;
  }

  #save(): void {
    const [{ disk }, { boots }] = [this.#replica.env, this.#replica.directory];
    const body = new ByteWriter(recordBytes);
    body.u32(boots.boot.number);
    body.id(boots.boot.id);
    body.u32(Math.floor(this.#waitedMs / 1000));
    const record = new ByteWriter(recordBytes);
    record.u32(crc32(body.view(), this.#seed));
    record.raw(body.view());
    this.#savedMs = this.#waitedMs;
    ignoringDiskErrors(() => {
      this.#file ??= disk.exists(this.#path)
        ? disk.open(this.#path, "write")
        : createScratchFile(disk, this.#path);
      this.#file.write(0, record.take());
    });
  }

  get #seed(): number {
    return crc32(toUtf8(`${this.#replica.version}, level ${this.#replica.level}`), 0);
  }
}
