import type { Message } from "./types.ts";

/** Queues outgoing Raft messages. A message is either ready to send, or held until a given log write is durable. */
export class Outbox {
  #ready: Message[] = [];
  #held: { readonly writeId: number; readonly message: Message }[] = [];

  send(message: Message): void {
    this.#ready.push(message);
  }

  hold(writeId: number, message: Message): void {
    this.#held.push({ writeId, message });
  }

  /** Discards the messages of this kind that are still waiting for a log write to become durable. */
  forgetHeld(kind: Message["kind"]): void {
    this.#held = this.#held.filter(({ message }) => message.kind !== kind);
  }

  takeReady(): readonly Message[] {
    const taken = this.#ready;
    if (taken.length > 0) this.#ready = [];
    return taken;
  }

  /** Call when log write `writeId` is durable. Removes and returns, in order, the messages that no longer have to wait. */
  release(writeId: number): readonly Message[] {
    const released = this.#held.filter((held) => held.writeId <= writeId).map((held) => held.message);
    if (released.length > 0) this.#held = this.#held.filter((held) => held.writeId > writeId);
    return released;
  }
}
