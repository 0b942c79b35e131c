/** Makes `count` calls from `callers` callers, each of which waits for its reply. A call gets its number. */
export async function callInParallel(
  callers: number,
  count: number,
  call: (number: number) => unknown,
): Promise<void> {
  let next = 0;
  const caller = async () => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}
