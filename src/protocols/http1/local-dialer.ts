import type { Clock } from "../../env/clock.ts";
import type { Dialer, Socket, SocketHandler } from "../../env/net/net.ts";
import type { Bytes } from "../../lib/bytes.ts";

/**
 * An in-process socket buffers at most this many unread bytes. So it delivers at most this many per event loop iteration.
 */
const windowBytes = 256 * 1024;

/**
 * Returns a Dialer that connects within this process. For each connection, `accept` gets the server's socket, which reports
 * `remote` as the client's address.
 */
export function localDialer(clock: Clock, remote: string, accept: (socket: Socket) => SocketHandler): Dialer {
  return {
    connect(_host, _port, opened) {
      let isCancelled = false;
      clock.soon(() => {
        if (isCancelled) return;
        const dialled = new LocalSocket(clock, "this server");
        const accepted = new LocalSocket(clock, remote, dialled);
        accepted.handler = accept(accepted);
        dialled.handler = opened(dialled);
      });
      return {
        cancel() {
          isCancelled = true;
        },
      };
    },
  };
}

class LocalSocket implements Socket {
  readonly remote: string;
  /** Claims to be encrypted, so that a server that requires TLS accepts it. This is safe: no byte leaves the process. */
  readonly isEncrypted = true;
  readonly isInProcess = true;
  handler: SocketHandler | undefined;
  readonly #clock: Clock;
  #other: LocalSocket = this;
  #unread: Bytes[] = [];
  #unreadBytes = 0;
  #isPaused = false;
  #isShutDown = false;
  #hasReadEnd = false;
  #isTerminated = false;
  #needsDrain = false;
  #isScheduled = false;

  constructor(clock: Clock, remote: string, other?: LocalSocket) {
    this.#clock = clock;
    this.remote = remote;
    if (other !== undefined) [this.#other, other.#other] = [other, this];
  }

  write(bytes: Bytes, from = 0, to = bytes.length): number {
    const other = this.#other;
    if (this.#isTerminated || this.#isShutDown) return -1;
    const count = Math.min(to - from, windowBytes - other.#unreadBytes);
    if (count > 0) other.#unread.push(new Uint8Array(bytes.subarray(from, from + count)));
    other.#unreadBytes += count;
    this.#needsDrain ||= count < to - from;
    other.#schedule();
    return count;
  }

  shutdown(): void {
    this.#isShutDown = true;
    this.#schedule();
    this.#other.#schedule();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  terminate(): void {
    this.#isTerminated = this.#other.#isTerminated = true;
    this.shutdown();
  }

  #schedule(): void {
    if (!this.#isScheduled) this.#clock.soon(() => this.#deliver());
    this.#isScheduled = true;
  }

  #deliver(): void {
    this.#isScheduled = false;
    if (!this.#isPaused) this.#read();
    if (!this.#isTerminated && !(this.#isShutDown && this.#hasReadEnd)) return;
    const { handler } = this;
    this.handler = undefined;
    handler?.closed("the connection was closed");
  }

  #read(): void {
    const other = this.#other;
    this.#unreadBytes = 0;
    for (const bytes of this.#unread.splice(0)) if (!this.#isTerminated) this.handler?.data(bytes);
    if (this.#isTerminated || this.#hasReadEnd) return;
    if (other.#isShutDown) {
      this.#hasReadEnd = true;
      if (!this.#isShutDown) this.handler?.ended();
    } else if (other.#needsDrain) {
      other.#needsDrain = false;
      other.handler?.drain();
    }
  }
}
