/** Counts what a group of connections has sent and received. The bytes that TLS and TCP add are not counted. */
export class Traffic {
  /** The number of calls of `Socket.write`. */
  writes = 0;
  sentBytes = 0;
  receivedBytes = 0;

  sent(bytes: number): void {
    this.writes++;
    this.sentBytes += bytes;
  }
}
