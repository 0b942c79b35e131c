/** Reads a directory in which each file is a key. What cannot be read is an error, because a sync would delete its key. */
import { readdirSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { readGivenFile } from "../../env/disk/read-given-file.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { changedBytesMax } from "../../wire/state-limits.ts";
import { type Exclusion, isBookkeeping, isLitter } from "./exclusion.ts";
import type { ImportedPut } from "./reading.ts";

const gitDirectory = ".git";

/** False also for a path that cannot be examined. Opening it as a file then tells why. */
export function namesDirectory(path: string): boolean {
  try {
    return path !== "-" && statSync(path).isDirectory();
  } catch {
    return false;
  }
}

/** What `directoryPuts` has seen, as paths below the directory. */
export interface DirectoryNotes {
  readonly litter: string[];
  /** The paths of the files that were read, with symbolic links resolved. */
  readonly read: Set<string>;
}

/** Yields each file with its exact bytes. The key is its path below the directory. */
export function* directoryPuts(
  directory: string,
  isExcluded: Exclusion,
  notes: DirectoryNotes,
): Generator<ImportedPut> {
  const root = realpathSync(directory);
  /** `above` has the real paths of the directories that lead to `names`. */
  function* putsAt(names: readonly string[], above: readonly string[]): Generator<ImportedPut> {
    const path = join(directory, ...names);
    const real = attempt(path, () => realpathSync(path));
    const steps = relative(root, real).split(sep);
    if (steps[0] === ".." || steps.includes(gitDirectory))
      throw unreadable(
        path,
        `it is a link out of the directory or into ${gitDirectory}; put a copy in its place`,
      );
    if (above.includes(real))
      throw unreadable(path, "it is a link to a directory that contains it; remove the link");
    if (namesDirectory(real)) {
      for (const name of attempt(path, () => readdirSync(real)).sort()) {
        const below = [...names, name].join("/");
        if (isExcluded(namesDirectory(join(real, name)) ? `${below}/` : below)) continue;
        if (isLitter(name)) notes.litter.push(below);
        if (!isBookkeeping(name)) yield* putsAt([...names, name], [...above, real]);
      }
      return;
    }
    const value = readGivenFile(real, changedBytesMax);
    if (value === undefined) throw unreadable(path, "it was removed meanwhile; try again");
    notes.read.add(steps.join("/"));
    yield { type: "put", key: toUtf8(names.join("/")), value };
  }
  const version = mountedVersionOf(root);
  yield* putsAt([], []);
  if (mountedVersionOf(root) !== version)
    throw unreadable(directory, "Kubernetes has updated it meanwhile; try again");
}

/** Returns the version of a mounted ConfigMap or Secret: the target of `..data`, which the kubelet swaps on an update. */
function mountedVersionOf(root: string): string | undefined {
  return orUndefined(() => readlinkSync(join(root, "..data")));
}

function attempt<Result>(path: string, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (path.includes("\ufffd")) throw unreadable(path, "its name is not UTF-8 text; rename it");
    throw unreadable(path, `${messageOf(error)}; make it readable, or remove it`);
  }
}

function unreadable(path: string, problem: string): KvraftError {
  return new KvraftError("IO_ERROR", `Cannot read ${JSON.stringify(path)}: ${problem}`);
}
