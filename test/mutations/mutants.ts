/** Lets Stryker's instrumenter generate the mutants of a source file. */
import { installOnce, runInstaller } from "../support/processes/install.ts";

const stryker = "@stryker-mutator/instrumenter";
const version = "10.3.0";

export interface Mutant {
  readonly id: string;
  readonly line: number;
  readonly original: string;
  readonly replacement: string;
}

/** The first and the last line to mutate, counted from 1. */
export type Lines = readonly [first: number, last: number];

/**
 * Returns the mutants, and a text that has them all behind switches. The variable `__STRYKER_ACTIVE_MUTANT__` turns one
 * on. That text also counts in `globalThis.__stryker__.mutantCoverage` which mutants a run reaches.
 */
export async function instrument(name: string, content: string, range?: Lines) {
  const directory = await installOnce(`npm-stryker-instrumenter-${version}`, (directory) =>
    runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, `${stryker}@${version}`),
  );
  const { Instrumenter } = await import(Bun.resolveSync(stryker, directory));
  const logger = { debug() {}, info() {}, warn: console.error, isDebugEnabled: () => false };
  // Stryker counts lines from 0.
  const mutate = range && [
    { start: { line: range[0] - 1, column: 0 }, end: { line: range[1] - 1, column: Infinity } },
  ];
  const result = await new Instrumenter(logger).instrument([{ name, content, mutate: mutate ?? true }], {
    plugins: null,
    excludedMutations: [],
    ignorers: [],
  });
  const lines = content.split("\n");
  const offsetOf = ({ line, column }) => lines.slice(0, line).join("\n").length + Math.sign(line) + column;
  const mutants: Mutant[] = result.mutants.map(({ id, location: { start, end }, replacement }) => ({
    id,
    line: start.line + 1,
    original: content.slice(offsetOf(start), offsetOf(end)),
    replacement,
  }));
  return { text: result.files[0].content as string, mutants };
}
