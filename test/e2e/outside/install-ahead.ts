/**
 * Builds the programs that cost the most CPU time, so that CI can do that while other tests leave the processor idle. A
 * test still installs whatever it lacks.
 */
import { readdirSync } from "node:fs";
import { cleanUp } from "../../support/processes/processes.ts";
import { isLanding } from "../../support/repetitions.ts";
import { buildArtifacts } from "./artifacts.ts";
import { etcdRelease, release35 } from "./etcd-snapshots.ts";
import { etcdTool, goProgram } from "./programs.ts";
import { programOf, released, retiredRelease } from "./release-programs.ts";

async function installForLanding() {
  for (const name of ["etcd", "etcdctl", "twin", "guide", "h2spec"]) await goProgram(name);
  for (const version of [retiredRelease, ...Object.keys(released)]) await programOf(version);
}

async function installAll() {
  const goPrograms = readdirSync(`${import.meta.dir}/go`).filter((name) => !name.startsWith("go."));
  for (const name of goPrograms) await goProgram(name);
  for (const name of ["etcdutl", "common"]) await etcdTool(name);
  await etcdRelease(release35);
  for (const version of [retiredRelease, ...Object.keys(released)]) await programOf(version);
  // This leaves nfpm in Go's build cache.
  await buildArtifacts("packages", ["/bin/true"]);
}

try {
  await (isLanding ? installForLanding() : installAll());
} finally {
  await cleanUp();
}
