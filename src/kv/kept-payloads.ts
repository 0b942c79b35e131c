import { type Linked, LinkedList } from "../lib/linked-list.ts";
import { keptPayloadOverheadBytes } from "../wire/state-limits.ts";

/**
 * Describes the payload (data) of one command's result. The session `owner` keeps the payload, so that it can return the
 * same result if the client retries the command.
 */
export interface KeptPayload<Owner> extends Linked<KeptPayload<Owner>> {
  readonly owner: Owner;
  /** The command's number in its session. */
  readonly sequence: number;
  /** The log index of the command that produced this payload. */
  readonly index: number;
  readonly bytes: number;
  /** Whether the command has succeeded. Only then the payload may contain values. */
  readonly isOk: boolean;
}

/**
 * Creates the object with which `KeptPayloads` tracks the size and the log index of one payload. A payload is the data of a
 * command's result, which a session keeps to answer retries.
 */
export function newPayload<Owner>(
  owner: Owner,
  sequence: number,
  index: number,
  bytes: number,
  isOk: boolean,
): KeptPayload<Owner> {
  return { owner, sequence, index, bytes, isOk, previous: undefined, next: undefined, isListed: false };
}

/**
 * Tracks the sizes and the log order of the result payloads that sessions keep to answer retries. When the payloads take too
 * much memory, the session table uses this order to drop the oldest. The bytes themselves stay in the sessions.
 */
export class KeptPayloads<Owner> {
  readonly #inOrder = new LinkedList<KeptPayload<Owner>>();
  #bytes = 0;

  /** The memory that all tracked payloads use, in bytes, including `keptPayloadOverheadBytes` per payload. */
  get bytes(): number {
    return this.#bytes;
  }

  get oldest(): KeptPayload<Owner> | undefined {
    return this.#inOrder.first;
  }

  /** Starts to track a payload. Its log index must be higher than that of every payload that is already tracked. */
  add(place: KeptPayload<Owner>): void {
    this.#inOrder.add(place);
    this.#bytes += place.bytes + keptPayloadOverheadBytes;
  }

  remove(place: KeptPayload<Owner>): void {
    if (!place.isListed) return;
    this.#inOrder.remove(place);
    this.#bytes -= place.bytes + keptPayloadOverheadBytes;
  }
}
