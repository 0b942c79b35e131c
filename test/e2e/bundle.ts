import { temporaryDirectory } from "../support/processes/processes.ts";

/** Bundles a program, and returns the path of its first file. Bun starts a bundle in half the time of the sources. */
export async function bundle(entry: string): Promise<string> {
  const { outputs } = await Bun.build({
    entrypoints: [entry],
    target: "bun",
    splitting: true,
    minify: { whitespace: true, syntax: true },
    outdir: temporaryDirectory(),
  });
  return outputs.find(({ kind }) => kind === "entry-point")!.path;
}
