import type { Draft } from "../../../etcd-format/wire/messages.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import type { GrpcCall } from "../call.ts";

type Response = Draft<"WatchResponse"> & { readonly watchId: bigint };

interface EncodedResponse {
  readonly watchId: bigint;
  readonly parts: readonly Bytes[];
  readonly isFragment: boolean;
}

/** About the memory of a waiting response besides its bytes. */
const responseBytes = 256;

/**
 * Sends the responses of one stream, and keeps the fragments of a revision together. etcd's Go client silently drops
 * events if any other response arrives between two fragments.
 */
export class WatchResponses {
  readonly #call: GrpcCall<"WatchResponse">;
  readonly #released: (watchId: bigint) => void;
  readonly #memory: Reservation;
  readonly #waiting: EncodedResponse[] = [];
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

  /** Sends a response without events. */
  send(response: Response): void {
    this.sendEncoded(response.watchId, [this.#call.encode(response)], false);
  }

  sendEncoded(watchId: bigint, parts: readonly Bytes[], isFragment: boolean): void {
    if (this.#call.isGone) return;
    if (this.#openId === undefined || this.#openId === watchId) {
      this.#call.sendEncoded(parts);
      this.#openId = isFragment ? watchId : undefined;
      if (!isFragment && this.#waiting.length > 0) this.#sendWaiting();
      return;
    }
    this.#waiting.push({ watchId, parts, isFragment });
    this.#waitingIds.add(watchId);
    this.#memory.resize(parts.reduce((sum, { length }) => sum + length, this.#memory.bytes + responseBytes));
  }

  #sendWaiting(): void {
    const ids = [...this.#waitingIds];
    this.#waitingIds.clear();
    this.#memory.resize(0);
    for (const { watchId, parts, isFragment } of this.#waiting.splice(0))
      this.sendEncoded(watchId, parts, isFragment);
    for (const id of ids) if (!this.holds(id)) this.#released(id);
  }
}
