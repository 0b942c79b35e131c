/**
 * Tells whether the tracked frames of a connection reach the other side, whatever it does with them. TCP keeps the order, so
 * a pong proves that all frames before its ping have arrived. A pong to an earlier ping proves nothing, because small
 * packets may pass where large ones do not.
 */
export class Delivery {
  /** Whether any tracked frame is known to have arrived. */
  hasSucceeded = false;
  /** The size of the largest frame that was tracked since all were last confirmed. */
  largestBytes = 0;
  /** How many pongs have shown progress. */
  progressCount = 0;
  /** The numbers of the first pings behind the oldest and the newest unconfirmed frame; 0 if there is no such frame. */
  #oldestPing = 0;
  #newestPing = 0;

  get isPending(): boolean {
    return this.#oldestPing > 0;
  }

  queued(nextPing: number, bytes = 0): void {
    this.largestBytes = Math.max(this.largestBytes, bytes);
    this.#oldestPing ||= nextPing;
    this.#newestPing = nextPing;
  }

  /** A pong with the number 0 is sent unasked, by the receiver of a large frame. */
  showsProgress(pong: number): boolean {
    return this.isPending && (pong === 0 || pong >= this.#oldestPing);
  }

  ponged(number: number): void {
    if (!this.showsProgress(number)) return;
    this.progressCount++;
    if (number === 0) return;
    this.hasSucceeded = true;
    this.#oldestPing = number >= this.#newestPing ? 0 : number + 1;
    if (!this.isPending) this.largestBytes = 0;
  }
}
