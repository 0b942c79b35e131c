import packageJson from "kvraft/package.json" with { type: "json" };

/** The build defines these constants. They do not exist when kvraft runs from source. */
declare const KVRAFT_VERSION: string;
declare const KVRAFT_COMMIT: string;

/** Returns the version of this program. */
export function programVersion(): string {
  return typeof KVRAFT_VERSION === "string" ? KVRAFT_VERSION : packageJson.version;
}

export function buildOfProgram(): { version: string; commit: string; runtime: string } {
  const commit = typeof KVRAFT_COMMIT === "string" ? KVRAFT_COMMIT : "source";
  return { version: programVersion(), commit, runtime: `Bun ${Bun.version}` };
}
