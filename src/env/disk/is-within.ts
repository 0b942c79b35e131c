import { resolve } from "node:path";

/** Whether `path` names `directory` or something below it. Links are not followed. */
export function isWithinDirectory(path: string, directory: string): boolean {
  return `${resolve(path)}/`.startsWith(`${resolve(directory)}/`);
}
