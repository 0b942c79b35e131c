import { join, parse } from "node:path";
import { installOnce, runInstaller } from "../../support/processes/install.ts";

const packages = [
  ...["jest@30.5.2", "vitest@5.1.2", "vite@8.4.6", "webpack@5.114.6", "esbuild@0.28.2"],
  ...["jsdom@31.3.0", "jest-environment-jsdom@30.5.2"],
  ...["typescript@5.9.3", "@types/node@26.6.13", "zod@4.7.4", "valibot@1.6.0", "arktype@3.0.11"],
];

/** A node_modules with what applications use beside the client. */
export const tools = join(
  await installOnce(`npm-application-${Bun.hash(packages.join()).toString(36)}`, (directory) =>
    runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, ...packages),
  ),
  "node_modules",
);

/** Bundles files of a project as `webpack/NAME.cjs` and `esbuild/NAME.mjs`. A warning of webpack is an error. */
export async function bundle(project, files: string[]): Promise<void> {
  const entry = Object.fromEntries(files.map((file) => [parse(file).name, `./${file}`]));
  const output = { path: join(project.directory, "webpack"), filename: "[name].cjs" };
  const config = { mode: "production", optimization: { minimize: false }, target: "node", entry, output };
  const script = `require(${JSON.stringify(join(tools, "webpack"))})(${JSON.stringify(config)}, (error, stats) => {
    if (error || stats.hasErrors() || stats.hasWarnings()) throw error ?? stats.toString();
  });`;
  await project.run("node", "-e", script);
  const flags = ["--bundle", "--minify", "--platform=node", "--format=esm", "--out-extension:.js=.mjs"];
  await project.run(join(tools, ".bin/esbuild"), ...files, ...flags, "--outdir=esbuild");
}
