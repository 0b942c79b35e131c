import type { RaftMessage } from "./types.ts";

/** Queues outgoing Raft messages. A message is either ready to send, or held until a given log write is durable. */
export class Outbox {
  #ready: RaftMessage[] = [];
  #held: { readonly writeId: number; readonly message: RaftMessage }[] = [];

  send(message: RaftMessage): void {
    this.#ready.push(message);
  }

  /**
   * Holds `message` back until the log write `writeId` is durable. `message` replaces the last held message if both wait
   * for the same write, and `message` makes the other one redundant (see `supersedes`).
   */
  hold(writeId: number, message: RaftMessage): void {
    const last = this.#held.at(-1);
    if (last?.writeId === writeId && supersedes(message, last.message)) this.#held.pop();
    this.#held.push({ writeId, message });
  }

  /** Discards the messages of this kind that are still waiting for a log write to become durable. */
  forgetHeld(kind: RaftMessage["kind"]): void {
    this.#held = this.#held.filter(({ message }) => message.kind !== kind);
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  takeReady(): readonly RaftMessage[] {
    const taken = this.#ready;
    if (taken.length > 0) this.#ready = [];
    return taken;
  }

  /** Call when log write `writeId` is durable. Removes and returns, in order, the messages that no longer have to wait. */
  release(writeId: number): readonly RaftMessage[] {
    const released: RaftMessage[] = [];
    while (this.#held.length > 0 && this.#held[0]!.writeId <= writeId)
      released.push(this.#held.shift()!.message);
    return released;
  }
}

/**
 * Whether `later` makes `earlier` redundant: both are AppendEntries replies of the same term, and `later` acknowledges the
 * log at least as far.
 */
function supersedes(later: RaftMessage, earlier: RaftMessage): boolean {
  if (later.kind !== "append-entries-reply" || earlier.kind !== "append-entries-reply") return false;
  return later.accepted && later.term === earlier.term && later.index >= earlier.index;
}
