/** The arguments that `process.execPath` needs to run this program again. The binary needs none. */
export function runtimeArguments(): string[] {
  return Bun.isStandaloneExecutable ? [] : [...process.execArgv, Bun.main];
}
