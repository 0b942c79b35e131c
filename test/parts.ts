/** Which files belong to which part of `make test-release`. The paths are those of the test files. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

/** A file belongs to the first subject that its path matches. The Makefile's `RELEASE_PARTS` has the same names. */
export const subjects = {
  kubelet: /^test\/machines\/kubernetes\./,
  machines: /^test\/machines\//,
  upgrades: /\/upgrades\//,
  standby: /standby/,
  network: /\/(network\/|failover|nginx|watch-endings)/,
  backups: /backup|\/s3\.|restore/,
  kubernetes: /\/(kubernetes|statefulset|envtest|deployments)/,
  etcd: /\/(etcd|patroni|go-micro|grpc-|migration|robustness|twin|there-and-back|long-ttl|member-add|survivor)/,
  packages:
    /\/(package|linux-packages|image|install|release\/|nextjs|runtimes|recipes|old-node|dotenv|generated-)/,
  storage: /disk|\/(memory|space|damage|cold-reads|hot-copy|leveldb\/|kv\/)/,
  cluster: /./,
};

export const subjectOf = (file: string) => Object.keys(subjects).find((name) => subjects[name].test(file));

/** With SLOW=1 such a file has further tests or larger cases. The others only repeat more. */
export const hasSlowCases = (file: string) =>
  subjectOf(file) !== "machines" && /\b(SLOW|isThorough|olderReleases)\b/.test(readFileSync(file, "utf8"));

/** Whether a run with FRESH=1 draws new seeds for the file. */
export const drawsSeeds = (file: string) => usesAnywhere(file, /\b(chooseSeed|hasFreshSeeds|FRESH)\b/);

/** Whether the file does less under `make test-landing` than elsewhere. */
export const isShortenedAtLanding = (file: string) =>
  usesAnywhere(file, /\b(repetitions\(|isLanding|LANDING)/);

/** Searches the file, and the helpers that it imports. */
function usesAnywhere(file: string, pattern: RegExp): boolean {
  const reached = new Set([file]);
  for (const path of reached) {
    const text = readFileSync(path, "utf8");
    if (pattern.test(text)) return true;
    for (const [, imported] of text.matchAll(/^(?:import|\}).* from "(\.[^"]+\.ts)";/gm)) {
      const helper = join(path, "..", imported);
      if (helper.startsWith("test/") && helper !== "test/support/repetitions.ts") reached.add(helper);
    }
  }
  return false;
}
