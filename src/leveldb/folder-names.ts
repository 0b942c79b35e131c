/** The names of a store's files: `MANIFEST`, `MANIFEST.new`, `LOCK`, and runs such as `000001.run`. */

export const manifestName = "MANIFEST";

export function manifestPath(folder: string): string {
  return `${folder}/${manifestName}`;
}

/**
 * Returns the path where a new MANIFEST is written before it is renamed into place. A file found there when the store
 * opens is left over from a crash.
 */
export function manifestTemporaryPath(folder: string): string {
  return `${folder}/${manifestName}.new`;
}

export function lockPath(folder: string): string {
  return `${folder}/LOCK`;
}

export function runPath(folder: string, number: number): string {
  return `${folder}/${runName(number)}`;
}

export function runName(number: number): string {
  return `${String(number).padStart(6, "0")}.run`;
}

/** Whether `name` looks like the name of a table file, such as `000001.run`. */
export function isRunName(name: string): boolean {
  return /^\d{6,16}\.run$/.test(name);
}
