/** Whether the tests take more time than `make test` may. `make test SLOW=1` asks for that. */
export const isThorough = process.env["SLOW"] === "1";

/**
 * Chooses how often a test repeats one kind of check, such as the number of its random seeds. `make test` must end within
 * 15 minutes, and uses `usual`. `make test SLOW=1` uses `thorough`.
 */
export function repetitions(usual: number, thorough: number): number {
  return isThorough ? thorough : usual;
}
