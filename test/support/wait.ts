/** A step that takes this long hangs. The limit only gives a failure its message: it says nothing about speed. */
export const hangMs = 60_000;

/** For a timeout that a test must not wait for. If the product does wait for it, the test hangs. */
export const neverMs = 3_600_000;

/**
 * Calls `read` until it returns a true value, and returns that. After the timeout, throws an error with `what` and the
 * last value.
 */
export async function until<Value>(
  what: string,
  read: () => Value | undefined | false | Promise<Value | undefined | false>,
  timeoutMs = hangMs,
  seen: () => unknown = () => "",
): Promise<Value> {
  const start = performance.now();
  for (;;) {
    const value = await read();
    if (value !== undefined && value !== false) return value;
    if (performance.now() - start > timeoutMs)
      throw new Error(`After ${timeoutMs} ms still not: ${what} ${String(seen())}`);
    await Bun.sleep(20);
  }
}

/**
 * Waits for the end of a process, and until the clients of this process have seen its connections close. The kernel has closed
 * them by then, but a client learns that only over some iterations of the event loop, and would send its next call into one.
 */
export async function awaitExit(child: { readonly exited: Promise<number> }): Promise<void> {
  await child.exited;
  for (let iteration = 0; iteration < 10; iteration++) await new Promise(setImmediate);
}
