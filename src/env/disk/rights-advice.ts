import { nodeFs, nodePath } from "../node-modules.ts";

/**
 * Explains a refused access to `path`. Names the owner of the file, or of the nearest directory that this process can see.
 * The usual cause is a command that ran as root and left a file that the user of the service cannot open.
 */
export function rightsAdviceFor(path: string): string {
  const { dirname, resolve } = nodePath();
  for (let place = resolve(path); ; place = dirname(place)) {
    try {
      const { uid, mode } = nodeFs().statSync(place);
      const rights = (mode & 0o7777).toString(8).padStart(4, "0");
      const found = `${JSON.stringify(place)} belongs to user ${uid} with mode ${rights}`;
      return `${found}, and this process runs as user ${process.geteuid?.()}; see chown and chmod`;
    } catch {
      if (place === dirname(place)) return "see chown and chmod";
    }
  }
}
