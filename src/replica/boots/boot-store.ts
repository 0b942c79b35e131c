/**
 * The file `admitted` helps to detect a data directory that was rolled back, that is, replaced by an older copy. It records
 * what this node knows about each peer, and where this node's own log ends. The file has two slots that each hold all this
 * data. Writes alternate between the slots, so the older one survives a torn write. The format:
 *
 *     admitted = slot, slot
 *     slot     = "KVAD", crc u32 over what follows, version u8 (2), write u53, logBatch u53, count varint, node*,
 *                zeros to 8 KiB
 *     node     = node id, number varint, boot id, term varint, index varint
 *
 * - `write` counts the writes to this file. If both slots are intact, the one with the higher `write` is used.
 * - Each `node` describes one peer. A boot is one start of the peer's process. `number` and the random `boot id` identify
 *   the last boot that this node has accepted. `number` is 0 if there is none. `term` is the highest term that the peer is
 *   known to have reached. The peer has stored the committed log entries up to `index` on its disk.
 * - `logBatch` tells where this node's own Raft log ends. Each write to the log is a numbered batch, and `logBatch` is the
 *   last batch that was durable when the slot was written. While the node runs, the saved number is at most 0.1 s out of
 *   date. A log that ends before this batch was rolled back, or has lost files. Version 1 had no `logBatch`.
 */

import type { Disk, DiskFile } from "../../env/disk/disk.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import { advice, joined } from "../../lib/advice.ts";
import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { ByteReader, ByteWriter, readU32 } from "../../lib/codec.ts";
import { KvraftError, LostDirectory } from "../../lib/error.ts";
import type { NodeId } from "../../raft/types.ts";
import { type Boot, noId } from "../../rpc/hello.ts";
import { readBoot, writeBoot } from "./boot-messages.ts";

/**
 * The saved facts about one peer. If the peer restarts with an older state than this, its data directory is a copy or was
 * rolled back.
 *
 * - `boot`: the peer's latest known process start. This node saves it before it accepts Raft messages from that process.
 * - `term`: the highest term in which the peer has voted, campaigned, led or accepted entries
 * - `index`: the peer has stored the committed log entries up to this index on its disk
 */
interface Known {
  boot: Boot | undefined;
  term: number;
  index: number;
  /**
   * `writtenTerm` is the value that `term` had when the latest disk write started. `durableTerm` is the value that is
   * already synced to disk.
   */
  writtenTerm: number;
  durableTerm: number;
}

interface Slot {
  readonly write: number;
  readonly logBatch: number;
  readonly nodes: Map<NodeId, Known>;
}

const fileName = "admitted";
/** "KVAD" as a little-endian number. It is also the seed of the checksum. */
const magic = 0x4441_564b;
const version = 2;
const versionOldest = 1;
/** The file `admitted` has two slots of this size. Writes alternate between them, so a crash can corrupt only one. */
const slotBytes = 8192;
/**
 * The maximum number of peers that the file `admitted` describes: twice the size of the largest cluster. The data of that
 * many peers fits into `slotBytes`.
 */
const nodesMax = 128;

export class BootStore {
  readonly #file: DiskFile;
  readonly #nodes: Map<NodeId, Known>;
  /**
   * `#noted` counts the updates of the peers' records. A record is updated when its peer starts a new process or reaches a
   * higher term. `#durable` is the number of these updates that are already on disk.
   */
  #noted = 0;
  #durable = 0;
  #needsWrite = false;
  #isWriting = false;
  #write: number;
  #logBatch: number;
  /**
   * A callback that returns the number of the last synced batch (one write to the Raft log), or 0 until the log is open.
   * This class saves that number to disk. If that batch is missing from the log after a restart, the node knows that the log
   * has lost writes.
   */
  #lastBatch: () => number = () => 0;
  /**
   * The callbacks that wait for a disk write. `noted` is the total number of updates at the time the callback was added.
   * `run` is called when the number of updates on disk (`#durable`) reaches `noted`.
   */
  #waiting: { readonly noted: number; readonly run: () => void }[] = [];
  #isClosed = false;
  readonly #failed: (error: Error) => void;

  /**
   * Durably creates the file `admitted`, with no records yet. This node remembers its peers' process starts in that file.
   * Does nothing if the file exists. Never call this for a node that is already in a cluster: if such a node lacks the file,
   * it has lost data, and a new file would hide the loss.
   */
  static create(disk: Disk, directory: string): void {
    if (disk.exists(`${directory}/${fileName}`)) return;
    const bytes = new Uint8Array(2 * slotBytes);
    bytes.set(encodeSlot({ write: 0, logBatch: 0, nodes: new Map() }));
    replaceFile(disk, directory, fileName, bytes);
  }

  /**
   * Opens the file `admitted`, in which this node remembers its peers' process starts. Calls `failed` if a later write
   * fails. Throws a KvraftError if the file is missing (IDENTITY), has an unknown version (FORMAT), or has no intact copy
   * of its data (CORRUPTION).
   */
  static open(disk: Disk, directory: string, failed: (error: Error) => void): BootStore {
    const slot = BootStore.check(disk, directory);
    return new BootStore(disk.open(`${directory}/${fileName}`, "write"), slot, failed);
  }

  /**
   * Reads the file `admitted`, in which this node remembers its peers' process starts. The file holds two copies of the data
   * (slots). Returns the newest intact one. Throws the same errors as `open`.
   */
  static check(disk: Disk, directory: string): Slot {
    const path = `${directory}/${fileName}`;
    const bytes = disk.read(path);
    if (bytes === undefined)
      throw new LostDirectory({
        action: `use "${directory}"`,
        problem: `"${path}" is missing, so this node cannot tell a copy of another member's directory from the directory`,
        advice: joined("put the file back, or ", advice.replaceNode),
      });
    const slots = [0, slotBytes].map((at) => decodeSlot(path, bytes.subarray(at, at + slotBytes)));
    const [first, second] = slots;
    const slot = (second?.write ?? -1) > (first?.write ?? -1) ? second : first;
    if (slot === undefined)
      throw new KvraftError("CORRUPTION", {
        action: `use "${path}"`,
        problem: "both of its slots are corrupt",
        advice: advice.replaceNode,
      });
    return slot;
  }

  private constructor(file: DiskFile, slot: Slot, failed: (error: Error) => void) {
    this.#file = file;
    this.#nodes = slot.nodes;
    this.#write = slot.write;
    this.#logBatch = slot.logBatch;
    this.#failed = failed;
  }

  /**
   * The number of a batch (one write to the Raft log) that is known to be synced, or 0 if none is known. If the log on disk
   * ends before this batch, the log was rolled back or has lost files.
   */
  get logBatch(): number {
    return this.#logBatch;
  }

  /**
   * Makes this class also save where the Raft log ends, so that the next start can detect a log that has lost data.
   * `lastBatch` must return the number of the last batch (one write to the log) that was synced.
   */
  followLog(lastBatch: () => number): void {
    this.#lastBatch = lastBatch;
  }

  get isWriting(): boolean {
    return this.#isWriting;
  }

  of(nodeId: NodeId): Readonly<Known> | undefined {
    return this.#nodes.get(nodeId);
  }

  /** Records `boot` as the latest accepted start of a peer. Calls `run` when the record is durable. */
  admit(
    nodeId: NodeId,
    boot: Boot | undefined,
    isMember: (nodeId: NodeId) => boolean,
    run: () => void,
  ): void {
    this.#entry(nodeId, isMember).boot = boot;
    this.#noted++;
    this.whenDurable(run);
    this.flush();
  }

  /**
   * Records that a peer has reached `term`, and writes this to disk in the background. Returns true if the term is already
   * on disk, or if the peer is unknown. Otherwise returns false: the caller must then use `whenDurable` to wait for the
   * write.
   */
  noteTerm(nodeId: NodeId, term: number): boolean {
    const known = this.#nodes.get(nodeId);
    // Nothing needs writing if the peer has no record, or if this term is already on disk.
    if (known === undefined || known.durableTerm >= term) return true;
    if (known.term >= term) return false;
    known.term = term;
    this.#noted++;
    this.flush();
    return false;
  }

  /**
   * Records that a peer has stored the committed log entries up to `index`. If the peer later restarts without these
   * entries, this node knows that the peer's data directory was rolled back. The next `flush` saves the index to disk.
   */
  noteIndex(nodeId: NodeId, index: number): void {
    const known = this.#nodes.get(nodeId);
    if (known === undefined || known.index >= index) return;
    known.index = index;
    this.#needsWrite = true;
  }

  /**
   * Calls `run` once all changes that `admit` and `noteTerm` have made so far are on disk. If they already are, calls it at
   * once.
   */
  whenDurable(run: () => void): void {
    if (this.#durable === this.#noted) run();
    else this.#waiting.push({ noted: this.#noted, run });
  }

  /** Starts a background write of the unsaved changes. Does nothing if there are none, or while a write is in progress. */
  flush(): void {
    const isNew = this.#durable !== this.#noted || this.#needsWrite || this.#lastBatch() > this.#logBatch;
    if (this.#isWriting || !isNew || this.#isClosed) return;
    this.#isWriting = true;
    this.#needsWrite = false;
    const noted = this.#noted;
    for (const known of this.#nodes.values()) {
      assert(known.term >= known.durableTerm, "a remembered term never falls");
      known.writtenTerm = known.term;
    }
    const { bytes, offset } = this.#nextSlot();
    this.#file.writeDurably(offset, bytes, (error) => {
      this.#isWriting = false;
      if (this.#isClosed) return;
      if (error instanceof KvraftError && error.code === "NO_SPACE") return this.#writeAgainLater();
      if (error !== undefined) return this.#failed(error);
      this.#durable = noted;
      for (const known of this.#nodes.values()) known.durableTerm = known.writtenTerm;
      this.#runWaiting();
      if (this.#durable !== this.#noted) this.flush();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#file.close();
  }

  /**
   * Called at a clean shutdown. Durably records where the Raft log ends. If the next start finds a shorter log, it knows
   * that the log was rolled back. Does nothing while `flush` is still writing the file.
   */
  writeEnd(): void {
    if (this.#isWriting || this.#lastBatch() <= this.#logBatch) return;
    const { bytes, offset } = this.#nextSlot();
    this.#file.write(offset, bytes);
    this.#file.sync();
  }

  /**
   * A file system that copies on write needs space even to overwrite. The slot may be torn now, so the next `flush` must
   * write the same slot, and leave the intact one alone.
   */
  #writeAgainLater(): void {
    this.#write--;
    this.#needsWrite = true;
  }

  #nextSlot(): { readonly bytes: Bytes; readonly offset: number } {
    const write = ++this.#write;
    this.#logBatch = Math.max(this.#logBatch, this.#lastBatch());
    const bytes = encodeSlot({ write, logBatch: this.#logBatch, nodes: this.#nodes });
    return { bytes, offset: (write % 2) * slotBytes };
  }

  #runWaiting(): void {
    const due = this.#waiting.filter(({ noted }) => noted <= this.#durable);
    this.#waiting = this.#waiting.filter(({ noted }) => noted > this.#durable);
    for (const { run } of due) run();
  }

  #entry(nodeId: NodeId, isMember: (nodeId: NodeId) => boolean): Known {
    const found = this.#nodes.get(nodeId);
    if (found !== undefined) return found;
    for (const other of [...this.#nodes.keys()]) {
      if (this.#nodes.size < nodesMax) break;
      if (!isMember(other)) this.#nodes.delete(other);
    }
    const known: Known = { boot: undefined, term: 0, index: 0, writtenTerm: 0, durableTerm: 0 };
    this.#nodes.set(nodeId, known);
    return known;
  }
}

function encodeSlot({ write, logBatch, nodes }: Slot): Bytes {
  const writer = new ByteWriter(slotBytes);
  writer.u32(magic);
  writer.u32(0);
  writer.u8(version);
  writer.u53(write);
  writer.u53(logBatch);
  writer.varint(nodes.size);
  for (const [nodeId, { boot, term, index }] of nodes) {
    writer.id(nodeId);
    writeBoot(writer, boot ?? { number: 0, id: noId });
    writer.varint(term);
    writer.varint(index);
  }
  assert(writer.length <= slotBytes, "a slot never reaches into the other one");
  writer.skip(slotBytes - writer.length);
  writer.setU32(4, crc32(writer.viewFrom(8), magic));
  return writer.take();
}

/**
 * Decodes one of the two slots of the file `admitted`. Returns undefined if the slot was never written, or if its checksum
 * is wrong, for example after a crash during the write.
 */
function decodeSlot(path: string, bytes: Bytes): Slot | undefined {
  if (bytes.length < slotBytes || readU32(bytes, 0) !== magic) return undefined;
  if (crc32(bytes.subarray(8), magic) !== readU32(bytes, 4)) return undefined;
  const found = bytes[8]!;
  if (found < versionOldest || found > version)
    throw new KvraftError("FORMAT", {
      action: `use "${path}"`,
      problem: `it has format ${found}, this build knows ${version}`,
      advice: "use a newer build",
    });
  const reader = new ByteReader(bytes, 9);
  const write = reader.u53();
  const logBatch = found === versionOldest ? 0 : reader.u53();
  const nodes = new Map<NodeId, Known>();
  for (let count = reader.varint(); count > 0; count--) {
    const nodeId = reader.id() as NodeId;
    const boot = readBoot(reader);
    const [term, index] = [reader.varint(), reader.varint()];
    const known = { boot: boot.number === 0 ? undefined : boot, term, index };
    nodes.set(nodeId, { ...known, writtenTerm: term, durableTerm: term });
  }
  return { write, logBatch, nodes };
}
