/** The names of a store's files: `MANIFEST`, `MANIFEST.new`, `LOCK`, and runs such as `000001.run`. */

export const manifestName = "MANIFEST";

export function manifestPath(directory: string): string {
  return `${directory}/${manifestName}`;
}

/**
 * Returns the path where a new MANIFEST is written before it is renamed into place. A file found there when the store
 * opens is left over from a crash.
 */
export function manifestTemporaryPath(directory: string): string {
  return `${directory}/${manifestName}.new`;
}

export function lockPath(directory: string): string {
  return `${directory}/LOCK`;
}

export function runPath(directory: string, number: number): string {
  return `${directory}/${runName(number)}`;
}

export function runName(number: number): string {
  return `${String(number).padStart(6, "0")}.run`;
}

/** Whether `name` looks like the name of a table file, such as `000001.run`. */
export function isRunName(name: string): boolean {
  return /^\d{6,16}\.run$/.test(name);
}
