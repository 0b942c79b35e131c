/**
 * Returns the first moment after `nowMs` at which TCP sends again what was sent at `sentMs` and was not acknowledged.
 * TCP waits `firstMs`, and doubles the wait each time. So after a silence, bytes can arrive as late again as the
 * silence lasted.
 */
export function retransmissionMs(sentMs: number, nowMs: number, firstMs: number): number {
  let waitMs = firstMs;
  let atMs = sentMs + waitMs;
  while (atMs <= nowMs) {
    waitMs = Math.min(2 * waitMs, waitMsMax);
    atMs += waitMs;
  }
  return atMs;
}

/** For bytes on an open connection: TCP sends them again after 200, 600, 1400, 3000, 6200 and 12,600 ms. */
export const dataRetransmissionMs = 200;
/** For a dial and the answer to it: TCP sends them again after 1, 3, 7 and 15 s. */
export const dialRetransmissionMs = 1000;

const waitMsMax = 120_000;
