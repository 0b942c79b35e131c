// Goal: space that a server has used can always be freed. Method: a model of one member's files does random work that the
// rules admit. After each step, an operator restarts a copy of it, and deletes and compacts until a put passes.
import { expect, test } from "bun:test";
import type { Prng } from "../../../../src/env/prng.ts";
import {
  budgetOf,
  fileBytesOn,
  memtableBytesOn,
  segmentBytesOn,
  tombstoneFactor,
} from "../../../../src/replica/space/budget.ts";
import { SpaceLedger } from "../../../../src/replica/space/space-rules.ts";
import { nameBytesOf } from "../../../../src/service/needs-space.ts";
import { repetitions } from "../../../support/repetitions.ts";
import { eachSeed } from "../../../support/seed.ts";

const mebibyte = 1024 * 1024;
const segmentBytesMax = 64 * mebibyte;
const pageFactor = 1.25;

/** All keys of one member have the same size. A name is stored twice: in its row, and in an event. */
class Member {
  files = {
    plain: 0,
    leased: 0,
    store: 0,
    memtable: 0,
    log: 0,
    garbage: 0,
    compacted: 0,
    floor: 0,
    foreign: 0,
  };
  nowMs = 0;
  ledger: SpaceLedger;
  readonly shape;

  constructor(shape, files?) {
    this.shape = shape;
    if (files !== undefined) this.files = { ...files };
    this.restart();
  }

  get freeBytes() {
    return this.shape.diskBytes - this.files.store - this.files.log - this.files.foreign;
  }

  get rowBytes() {
    return 2 * this.shape.nameBytes + this.shape.valueBytes + 40;
  }

  get tombstoneBytes() {
    return 2 * this.shape.nameBytes + 24;
  }

  get mergeBytes() {
    const { store } = this.files;
    return Math.min(store, store / 32 + 2 * fileBytesOn(this.shape.diskBytes));
  }

  get budget() {
    const { plain, leased, store, memtable, log } = this.files;
    return budgetOf(
      { holds: "data", freeBytes: this.freeBytes, otherOffers: [] },
      {
        ...{ logBytes: log, storeBytes: store, pinnedBytes: 0, preparedBytes: 0, unloggedBytes: 0 },
        ...{ unflushedBytes: memtable, mergeBytes: this.mergeBytes, unbegunMergeBytes: this.mergeBytes },
        deletionBytes: (plain + leased) * this.tombstoneBytes,
        expiryBytes: 3 * leased * (this.shape.nameBytes + 128),
        segmentBytesMax,
      },
    );
  }

  get measured() {
    this.nowMs += 50;
    const idle = { isWaiting: false, isStoreBusy: false, pendingBytes: 0, othersDeletableBytes: Infinity };
    return { ...idle, nowMs: this.nowMs, budgets: [this.budget], appendableBytes: this.freeBytes };
  }

  restart() {
    this.ledger = new SpaceLedger(this.measured);
  }

  measure() {
    this.ledger.judge(this.measured, false);
  }

  /** Logs a command if the rules admit it, and another program has not taken its space since the last measurement. */
  #logs(work, bytes: number, moreBytes = 0): boolean {
    const cost = bytes + 64;
    if (this.ledger.admit(work, cost + moreBytes) !== "now") return false;
    if (cost > this.freeBytes) return false;
    this.files.log += cost;
    return true;
  }

  #nameBytesOf(type) {
    return nameBytesOf({ type, key: { length: this.shape.nameBytes } });
  }

  put(count: number, kind: "plain" | "leased"): boolean {
    if (
      !this.#logs(
        "data",
        count * (this.shape.nameBytes + this.shape.valueBytes + 16),
        count * this.#nameBytesOf("put"),
      )
    )
      return false;
    this.files[kind] += count;
    this.#write(count * this.rowBytes);
    return true;
  }

  /** One key is deleted by its name, and several by a range. */
  delete(count: number, kind: "plain" | "leased"): boolean {
    if (count === 0 || count > this.files[kind]) return false;
    const moreBytes =
      count === 1
        ? this.#nameBytesOf("delete")
        : (tombstoneFactor * count * this.tombstoneBytes) / this.budget.costPerByte;
    if (!this.#logs("deletion", this.shape.nameBytes, moreBytes)) return false;
    this.#remove(count, kind);
    return true;
  }

  /** Kubernetes records a revision before it compacts. */
  recordRevision() {
    if (!this.#logs("compaction", 100, 200)) return;
    this.files.garbage += pageFactor * 100;
    this.#write(100);
  }

  expire() {
    if (this.#logs("upkeep", 0)) this.#remove(this.files.leased, "leased");
  }

  #remove(count: number, kind: "plain" | "leased") {
    this.files[kind] -= count;
    this.files.garbage += pageFactor * count * (this.rowBytes + this.tombstoneBytes);
    this.#write(count * this.tombstoneBytes);
  }

  #write(bytes: number) {
    this.files.memtable += bytes;
    if (this.files.memtable > memtableBytesOn(this.shape.diskBytes)) this.flush();
  }

  compact() {
    if (!this.#logs("upkeep", 0)) return;
    this.files.compacted += this.files.garbage;
    this.files.garbage = 0;
  }

  /** Only a flush saves a compaction, and lets the log shrink. */
  flush(segmentsLeft = 3) {
    const { files } = this;
    if (pageFactor * files.memtable > this.freeBytes) return;
    files.store += pageFactor * files.memtable;
    files.floor += files.compacted;
    files.memtable = files.compacted = 0;
    files.log = Math.min(
      files.log,
      segmentsLeft * Math.min(segmentBytesMax, segmentBytesOn(this.budget.offeredBytes)),
    );
  }

  merge() {
    if (this.mergeBytes > this.freeBytes) return;
    this.files.store -= this.files.floor;
    this.files.floor = 0;
  }

  /** Does what the manual says, and returns whether writes resume. */
  recover(): boolean {
    for (let hasDeleted = true; ;) {
      this.compact();
      this.flush();
      this.merge();
      this.measure();
      if (this.put(1, "plain")) return true;
      // Beside another program, even an empty store may leave no space for a put.
      if (!hasDeleted) return this.files.foreign > 0 && this.files.store < 1;
      hasDeleted = false;
      for (const kind of ["plain", "leased"] as const)
        for (let count = this.files[kind]; count > 0 && !hasDeleted; count >>= 1)
          hasDeleted = this.delete(count, kind);
    }
  }
}

function repeat(prng: Prng, member: Member, attempt: () => unknown) {
  for (let left = prng.pick([1, 30, 1000]); left > 0; left--) {
    attempt();
    if (prng.chance(1, 30)) member.measure();
  }
}

function step(prng: Prng, member: Member, leasedPart: number): void {
  const { files, shape } = member;
  const batch = Math.ceil(shape.diskBytes / prng.pick([2000, 300, 50]) / member.rowBytes);
  const putMany = () =>
    repeat(prng, member, () => member.put(batch, prng.chance(leasedPart, 5) ? "leased" : "plain"));
  prng.pick([
    putMany,
    putMany,
    putMany,
    () => repeat(prng, member, () => member.delete(batch, "plain")),
    () => repeat(prng, member, () => member.delete(1, "plain")),
    () => repeat(prng, member, () => member.recordRevision()),
    () => member.delete(files.plain >> prng.int(0, 4), "plain"),
    () => prng.chance(1, 3) && member.expire(),
    () => prng.chance(1, 3) && member.compact(),
    () => member.flush(prng.int(0, 3)),
    () => member.flush(prng.int(0, 3)),
    () => member.merge(),
    () => member.restart(),
  ])();
  member.measure();
}

function randomMember(prng: Prng) {
  return new Member({
    diskBytes: prng.pick([16, 64, 1024, 50_000]) * mebibyte,
    nameBytes: prng.pick([10, 100, 2000]),
    valueBytes: prng.pick([0, 500, 50_000]),
  });
}

test("after any order of a member's own work, deleting and compacting lets writes resume", () => {
  let fullSteps = 0;
  eachSeed(repetitions(100, 3000), (prng) => {
    const [member, leasedPart] = [randomMember(prng), prng.pick([0, 1, 5])];
    for (let steps = 0; steps < 100; steps++) {
      step(prng, member, leasedPart);
      fullSteps += Number(member.ledger.state.level === "full");
      expect(member.budget.isReserveTaken, JSON.stringify(member)).toBe(false);
      expect(new Member(member.shape, member.files).recover(), JSON.stringify(member)).toBe(true);
    }
  });
  if (process.env.SEED === undefined) expect(fullSteps).toBeGreaterThan(1000);
});

test("if another program has taken the reserve, freeing the bytes that the member names lets it recover", () => {
  let stuckSteps = 0;
  eachSeed(repetitions(60, 600), (prng) => {
    const [member, leasedPart] = [randomMember(prng), prng.pick([0, 1, 5])];
    for (let steps = 0; steps < 100; steps++) {
      if (prng.chance(1, 10))
        member.files.foreign += Math.floor(member.freeBytes * prng.pick([0.1, 0.5, 0.9, 1]));
      else if (prng.chance(1, 20)) member.files.foreign = 0;
      step(prng, member, leasedPart);
      const copy = new Member(member.shape, member.files);
      if (copy.recover()) continue;
      stuckSteps++;
      copy.files.foreign -= copy.budget.lackingBytes;
      copy.restart();
      expect(copy.recover(), JSON.stringify(copy)).toBe(true);
    }
  });
  if (process.env.SEED === undefined) expect(stuckSteps).toBeGreaterThan(100);
});
