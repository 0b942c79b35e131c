/** Returns a function that starts `work`. A call during a run shares that run's result, and its arguments are ignored. */
export function singleFlight<Args extends unknown[], Result>(
  work: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  let running: Promise<Result> | undefined;
  const ended = (): void => {
    running = undefined;
  };
  return (...args) => (running ??= work(...args).finally(ended));
}
