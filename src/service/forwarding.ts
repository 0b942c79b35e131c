import type { Bytes } from "../lib/bytes.ts";
import type { SessionStamp } from "../wire/command-head.ts";
import type { Status } from "../wire/result-status.ts";
import type { Caller, Read } from "./caller.ts";

/**
 * Receives the leader's answer to a request for a read index: the log index that this node must apply before it answers
 * reads, and the leader's lease time. If the request failed, `index` is undefined and `text` says why.
 */
export type OnIndex = (index: number | undefined, text: string, leaseMs?: number, status?: Status) => void;

/** How a member that does not lead reaches the leader. A request makes at most one such hop. */
export interface Forwarding {
  /** The number of forwarded requests that the leader has not answered yet. */
  readonly count: number;
  readonly knowsLeader: boolean;
  /**
   * Passes on an encoded command, which is a view into the receive buffer `chunk`. Refuses it with ErrWrongLeader if
   * `caller.mayForward` is false or no leader is known. `survivesLeader` says that the caller can do without the reply, and
   * stops waiting for it as soon as another member leads.
   */
  propose(
    caller: Caller,
    command: Bytes,
    chunk: Bytes,
    session?: SessionStamp,
    survivesLeader?: boolean,
  ): void;
  /** Lets the leader answer a read, because this node lags too far behind. */
  read(read: Read): void;
  readIndex(onResult: OnIndex, skipsSource: boolean): void;
}
