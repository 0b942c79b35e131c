import type { SocketHandler } from "../env/net/net.ts";
import { type Bytes, concatBytes, emptyBytes } from "../lib/bytes.ts";

/** A request of HTTP begins with its method, and HTTP/2 with "PRI ". A hello begins with a length whose third byte is 0. */
const httpStart = /^[A-Z]{3}[A-Z ]/;
const incompleteHttpStart = /^[A-Z]{0,3}$/;

/** Whether these first bytes are a request of HTTP/1. */
export function beginsHttp1(bytes: Bytes): boolean {
  const start = String.fromCharCode(...bytes.subarray(0, 4));
  return httpStart.test(start) && start !== "PRI ";
}

/** Reads the first bytes of a connection, and then passes all its events to the handler that `choose` returns. */
export class ProtocolSwitch implements SocketHandler {
  readonly #choose: (isHttp: boolean) => SocketHandler;
  #handler: SocketHandler;
  /** Undefined once the protocol is known. */
  #first: Bytes | undefined = emptyBytes;

  /** `native` gets the events that precede the choice. */
  constructor(native: SocketHandler, choose: (isHttp: boolean) => SocketHandler) {
    this.#handler = native;
    this.#choose = choose;
  }

  data(bytes: Bytes): void {
    if (this.#first === undefined) return this.#handler.data(bytes);
    this.#first = this.#first.length === 0 ? bytes : concatBytes([this.#first, bytes]);
    const start = String.fromCharCode(...this.#first.subarray(0, 4));
    if (!incompleteHttpStart.test(start)) this.#decide(this.#first, httpStart.test(start));
  }

  drain(): void {
    this.#handler.drain();
  }

  ended(): void {
    if (this.#first !== undefined) this.#decide(this.#first, false);
    this.#handler.ended();
  }

  closed(reason: string): void {
    this.#handler.closed(reason);
  }

  #decide(first: Bytes, isHttp: boolean): void {
    this.#first = undefined;
    this.#handler = this.#choose(isHttp);
    if (first.length > 0) this.#handler.data(first);
  }
}
