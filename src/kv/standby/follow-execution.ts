import { type Bytes, concatBytes, fromUtf8, keyAsMapKey, toUtf8 } from "../../lib/bytes.ts";
import { abridged } from "../../lib/text.ts";
import { type FollowCommand, type FollowFields, followOutcome } from "../../wire/commands/follow.ts";
import type { StateChange } from "../../wire/history/state-change.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { decodeMirrored } from "../../wire/standby/mirrored-changes.ts";
import { type Execution, isLargeWrite, type OnChange, type Steps } from "../execution.ts";
import { partKey, userKey } from "../keys.ts";
import type { Result } from "../result.ts";
import type { State } from "../state.ts";
import { MirrorWriter } from "./mirror-writer.ts";

type Life = Pick<KeyRecord, "created" | "count">;

/** Applies a `follow` command. Its steps check that the changes continue the state, and `finish` writes all or none. */
export class FollowExecution implements Execution {
  readonly readBytes = 0;
  finishSteps = 0;
  readonly #state: State;
  readonly #command: FollowFields;
  readonly #timeMs: number;
  readonly #isInTurn: boolean;
  readonly #parts: number;
  readonly #check: Steps<string | undefined>;
  #difference: string | undefined;
  #deletedBytes = 0;

  constructor(state: State, { follow: command, timeMs }: FollowCommand) {
    const { role, progress } = state;
    this.#state = state;
    this.#command = command;
    this.#timeMs = timeMs;
    this.#isInTurn =
      role.role === "following" && role.epoch === command.epoch && progress.lastCommand === command.after;
    this.#parts = command.isFirst ? 0 : progress.parts;
    this.#check = this.#findDifference();
  }

  step(): boolean {
    if (!this.#isInTurn || this.#command.position === undefined) return true;
    const { done, value } = this.#check.next();
    this.#difference = value;
    return done === true;
  }

  get isLarge(): boolean {
    return this.#difference === undefined && isLargeWrite(this.finishSteps, this.#deletedBytes);
  }

  *finish(changed: OnChange): Steps<Result> {
    const state = this.#state;
    const { number, position, isFirst, bytes } = this.#command;
    if (!this.#isInTurn) return this.#result(followOutcome.late);
    if (this.#difference !== undefined) return this.#result(followOutcome.differs, this.#difference);
    if (isFirst) dropParts(state);
    if (position === undefined) {
      state.store.put(partKey(this.#parts), bytes, state.revision);
      state.progress = { ...state.progress, lastCommand: number, parts: this.#parts + 1 };
      return this.#result(followOutcome.applied);
    }
    const writer = new MirrorWriter(state, changed);
    for (const change of this.#changes()) {
      if (change !== undefined) writer.write(change);
      yield;
    }
    yield* writer.end();
    dropParts(state);
    state.progress = { ...state.progress, lastCommand: number, position, ...this.#times() };
    return this.#result(followOutcome.applied);
  }

  abandon(): void {
    this.#check.return(undefined);
  }

  #times(): Partial<State["progress"]> {
    const [{ ageMs, bridgeMs }, timeMs] = [this.#command, this.#timeMs];
    if (ageMs === undefined) return {};
    return {
      currentLeaseMs: Math.max(0, timeMs - ageMs),
      currentWallMs: Math.max(0, timeMs - ageMs + this.#state.wallOffsetMs),
      bridgeMs,
    };
  }

  /** Yields undefined while it waits for the disk. */
  *#changes(): Generator<StateChange | undefined> {
    const { store, waits } = this.#state;
    for (let part = 0; part < this.#parts; part++) {
      let bytes: Bytes | undefined;
      while (!waits.attempt((key) => (bytes = store.get(key)), partKey(part))) yield;
      yield* decodeMirrored(bytes!);
    }
    yield* this.#command.changes;
  }

  *#findDifference(): Steps<string | undefined> {
    const { store, waits, leases } = this.#state;
    /** The keys that these changes have put. Deleted ones are not listed, because there may be millions. */
    const lives = new Map<string, (Life & Pick<KeyRecord, "modified">) | undefined>();
    let { revision } = this.#state;
    let keys: number | undefined;
    for (const change of this.#changes()) {
      yield;
      if (change === undefined) continue;
      this.finishSteps += change.kind === "forget leases" ? leases.size : 1;
      if (change.kind === "revision") {
        if (keys === 0) break;
        if (change.revision !== ++revision) return `revision ${change.revision} came after ${revision - 1}`;
        keys = 0;
      } else if (change.kind === "put" || change.kind === "delete") {
        if (keys === undefined) return "a key came without its revision";
        keys++;
        const name = change.kind === "put" || lives.size > 0 ? keyAsMapKey(change.key) : "";
        if (lives.get(name)?.modified === revision)
          return `revision ${revision} has the key ${shown(change.key)} twice`;
        if (change.kind === "delete") {
          this.#deletedBytes += change.key.length;
          if (lives.has(name)) lives.set(name, undefined);
          continue;
        }
        const { created, count, modified } = change.record;
        let before: Life | undefined = count === 1 ? { created: revision, count: 0 } : lives.get(name);
        if (count > 1 && !lives.has(name))
          while (!waits.attempt((key) => (before = store.getWholeHead(key)), userKey(change.key))) yield;
        if (modified !== revision || before?.created !== created || before.count + 1 !== count)
          return versionDiffers(change.key, revision, count, before);
        lives.set(name, { created, count, modified });
      }
    }
    return keys === 0 ? `revision ${revision} has changed no key` : undefined;
  }

  #result(outcome: number, text = ""): Result {
    const payload = concatBytes([Uint8Array.of(outcome), toUtf8(text)]);
    return { status: "OK", revision: this.#state.revision, payload };
  }
}

export function dropParts(state: State): void {
  const { progress, store, revision } = state;
  for (let part = 0; part < progress.parts; part++) store.delete(partKey(part), revision);
  if (progress.parts > 0) state.progress = { ...progress, parts: 0 };
}

function versionDiffers(key: Bytes, revision: number, count: number, before: Life | undefined): string {
  const had =
    before === undefined
      ? "lacks that key"
      : `has version ${before.count} of it, created at ${before.created}`;
  return `revision ${revision} of the source makes version ${count} of ${shown(key)}, and the standby ${had}`;
}

function shown(key: Bytes): string {
  return JSON.stringify(abridged(fromUtf8(key)));
}
