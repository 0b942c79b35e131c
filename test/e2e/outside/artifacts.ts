/** The files of a release, made by its scripts from the binary under test, and the manual's commands for them. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { parseAllDocuments } from "yaml";
import { version } from "../../../package.json";
import { binary } from "../../support/processes/binary.ts";
import { installOnce } from "../../support/processes/install.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { condaPrograms, outputOf } from "./programs.ts";
import { commitOf } from "./release-programs.ts";

const root = join(import.meta.dir, "../../..");

/** Runs a script of ops/release, and returns the directory with its files. */
export async function buildArtifacts(script: string, binaries = [binary], env = {}): Promise<string> {
  const out = temporaryDirectory();
  const DEBS = await installOnce("image-packages", async () => {});
  await outputOf([`ops/release/${script}.sh`, out, ...binaries], { cwd: root, env: { DEBS, ...env } });
  return out;
}

export async function packChart(env = {}): Promise<string> {
  return `${await buildArtifacts("chart", [], env)}/kvraft-${version}-chart.tgz`;
}

/** Returns the directory of an earlier release's chart. */
export async function chartOf(release: string): Promise<string> {
  const out = temporaryDirectory();
  await $`git archive ${commitOf(release)} ops/helm ops/monitoring | tar -x -C ${out}`.cwd(root);
  return `${out}/ops/helm/kvraft`;
}

/** Returns the directory of a chart that has this one as a dependency, with the usual condition. */
export async function parentChart(): Promise<string> {
  const out = temporaryDirectory();
  const dependencies = [{ name: "kvraft", version, condition: "kvraft.enabled" }];
  writeFileSync(
    `${out}/Chart.yaml`,
    JSON.stringify({ apiVersion: "v2", name: "shop", version: "1.0.0", dependencies }),
  );
  await $`mkdir charts && cp ${await packChart()} charts`.cwd(out);
  return out;
}

export const installHelm = async (): Promise<string> => `${await condaPrograms("kubernetes-helm=4.2")}/helm`;

/** Returns the `sh` blocks below a heading of the installation guide, as root would run them for this version. */
export function manualBlocks(heading: string): string[] {
  const sections = readFileSync(join(root, "docs/deployment.md"), "utf8").split(/^##+ /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  return Array.from(section.matchAll(/^```sh\n(.*?)^```/gms), ([, commands]) =>
    commands.replaceAll("sudo ", "").replaceAll("VERSION", version),
  );
}

/** Returns what `helm template` prints for these values. */
export async function templateOf(
  values,
  { release = "kvraft", namespace = "kvraft", chart = `${root}/ops/helm/kvraft` } = {},
) {
  const command = [await installHelm(), "template", release, chart, `--namespace=${namespace}`, "--values=-"];
  return outputOf(command, { stdin: JSON.stringify(values) });
}

/** Returns the chart's objects by their kind; of the Services, the one for members. `all` lists each object. */
export async function renderChart(values, options = {}) {
  const all = parseAllDocuments(await templateOf(values, options)).flatMap(
    (document) => document.toJS() ?? [],
  );
  return { ...Object.fromEntries(all.toReversed().map((object) => [object.kind, object])), all };
}
