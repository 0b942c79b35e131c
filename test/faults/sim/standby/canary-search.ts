import { addSwitches } from "../canary-switch.ts";

export const edit = (file: string, from: string, to: string) => ({
  edits: [{ file: `src/${file}.ts`, from, to }],
});

/** Looks for the canaries that the command line names, or for all. Prints a line for each one found, and ends the process. */
export async function searchCanaries(canaries): Promise<never> {
  const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(canaries);
  addSwitches(new Map(names.map((name) => [name, canaries[name]])));
  const { worlds } = await import("./worlds.ts");
  for (const name of names) {
    const { seed: first, noticed, source = "kvraft", step = 1 } = canaries[name];
    globalThis.activeCanary = name;
    for (let seed = first; seed < first + 300; seed += step) {
      const found = await worlds[source](seed).then(
        () => "",
        ({ message }) => message.split("\n")[0],
      );
      if (!noticed.test(found)) continue;
      console.log(JSON.stringify({ name, seed, found }));
      break;
    }
  }
  process.exit();
}
