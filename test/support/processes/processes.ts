import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A process that a test has started. No such process may be left when the tests have ended. */
interface Child {
  readonly pid: number;
  readonly exited: Promise<number>;
  kill(signal: "SIGKILL"): void;
}

const children = new Set<Child>();
const directories = new Set<string>();
const closers = new Set<() => unknown>();

/** Registers a child, which is killed at the end if the test has not ended it. */
export function track<Kind extends Child>(child: Kind): Kind {
  children.add(child);
  child.exited.finally(() => children.delete(child)).catch(() => {});
  return child;
}

/** Makes a directory that is removed after the tests of this file. */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "kvraft-e2e-"));
  directories.add(directory);
  return directory;
}

/** Keeps a temporary directory after the tests, so that a developer can find the cause of a failure. */
export function keepDirectory(directory: string): void {
  directories.delete(directory);
}

/**
 * Registers a function that closes a client, a proxy or a mount after the tests of this file, before directories are
 * removed.
 */
export function atEnd(close: () => unknown): void {
  closers.add(close);
}

/** Kills the remaining processes and removes the directories. Each test file calls this in `afterAll`. */
export async function cleanUp(): Promise<void> {
  for (const child of children) child.kill("SIGKILL");
  await Promise.allSettled([...children].map((child) => child.exited));
  await Promise.allSettled([...closers].map(async (close) => close()));
  closers.clear();
  for (const directory of directories) rmSync(directory, { recursive: true, force: true });
  directories.clear();
}

// An interrupted test run does not reach `afterAll`.
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});
