/** Counts what a group of connections has sent and received. The bytes that TLS and TCP add are not counted. */
export class Traffic {
  /** The number of calls of `Socket.write`. */
  writes = 0;
  sentBytes = 0;
  receivedBytes = 0;
  readonly #total: Traffic | undefined;

  /** `total` is a larger group, which counts the same bytes. */
  constructor(total?: Traffic) {
    this.#total = total;
  }

  received(bytes: number): void {
    this.receivedBytes += bytes;
    this.#total?.received(bytes);
  }

  sent(bytes: number): void {
    this.writes++;
    this.sentBytes += bytes;
    this.#total?.sent(bytes);
  }
}
