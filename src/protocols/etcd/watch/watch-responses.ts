import type { Draft } from "../../../etcd-format/wire/messages.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import type { GrpcCall } from "../call.ts";

type Response = Draft<"WatchResponse"> & { readonly watchId: bigint };

/** About the memory of a waiting response besides its events. */
const responseBytes = 256;

/**
 * Sends the responses of one stream, and keeps the fragments of a revision together. etcd's Go client silently drops
 * events if any other response arrives between two fragments.
 */
export class WatchResponses {
  readonly #call: GrpcCall<"WatchResponse">;
  readonly #released: (watchId: bigint) => void;
  readonly #memory: Reservation;
  readonly #waiting: { readonly response: Response; readonly parts: readonly Bytes[] }[] = [];
  readonly #waitingIds = new Set<bigint>();
  /** The watch whose last fragment is still to come. */
  #openId: bigint | undefined;

  /** `released` is called when the waiting responses of a watch have been sent. */
  constructor(call: GrpcCall<"WatchResponse">, released: (watchId: bigint) => void) {
    this.#call = call;
    this.#released = released;
    this.#memory = call.source.memory.reserve();
    call.atEnd(() => this.#memory.resize(0));
  }

  holds(watchId: bigint): boolean {
    return this.#waitingIds.has(watchId);
  }

  send(response: Response, parts: readonly Bytes[] = []): void {
    if (this.#call.isGone) return;
    if (this.#openId === undefined || this.#openId === response.watchId) {
      this.#call.send(response, parts);
      this.#openId = response.fragment ? response.watchId : undefined;
      if (!response.fragment && this.#waiting.length > 0) this.#sendWaiting();
      return;
    }
    this.#waiting.push({ response, parts });
    this.#waitingIds.add(response.watchId);
    this.#memory.resize(parts.reduce((sum, { length }) => sum + length, this.#memory.bytes + responseBytes));
  }

  #sendWaiting(): void {
    const ids = [...this.#waitingIds];
    this.#waitingIds.clear();
    this.#memory.resize(0);
    for (const { response, parts } of this.#waiting.splice(0)) this.send(response, parts);
    for (const id of ids) if (!this.holds(id)) this.#released(id);
  }
}
