import { resolve } from "node:path";

/** Whether `path` names `folder` or something below it. Links are not followed. */
export function isWithinFolder(path: string, folder: string): boolean {
  return `${resolve(path)}/`.startsWith(`${resolve(folder)}/`);
}
