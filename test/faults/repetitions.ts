/** Whether the tests take more time than `make test-all` may. `make test-all SLOW=1` asks for that. */
export const isThorough = process.env["SLOW"] === "1";

/**
 * Chooses how often a test repeats one kind of check, such as the number of its random seeds. `make test-all` uses
 * `usual`, and `make test-all SLOW=1` uses `thorough`.
 */
export function repetitions(usual: number, thorough: number): number {
  return isThorough ? thorough : usual;
}
