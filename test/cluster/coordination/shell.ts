import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World as Shell } from "../../unit/cli/world.ts";
import type { Stage } from "./stage.ts";

/** Returns a function that runs a command line against the servers of the stage. */
export function shellOf({ world }: Stage, newClient = () => world.client()) {
  return (line: string, stdin = "", files: Record<string, string> = {}) => {
    const shell = new Shell();
    shell.openClient = async () => newClient();
    shell.input = [toUtf8(stdin)];
    for (const [name, content] of Object.entries(files)) shell.files.set(name, toUtf8(content));
    return shell.run(...line.split(" "));
  };
}
