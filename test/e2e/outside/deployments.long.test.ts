import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { canIsolate, isolated } from "./isolated/isolation.ts";
import { condaPrograms, etcdTool, goProgram, run } from "./programs.ts";

// Goal: what deploys etcd deploys kvraft, unchanged. The tests are in `isolated`, and run in namespaces of their own. There
// is no network, so their programs are installed here.

afterAll(cleanUp);

if (!canIsolate) process.stdout.write("Skipped: kubeadm and Debian's unit; they need root and iproute2\n");

async function passes(name: string, count: number, env): Promise<void> {
  const file = join(import.meta.dir, "isolated", name);
  const { stderr, status } = await run(
    isolated([process.execPath, "test", "--bail", "--timeout=240000", file]),
    { env },
  );
  expect(status, stderr.replaceAll(/^/gm, "| ")).toBe(0);
  expect(stderr).toContain(` ${count} pass\n`);
}

async function kubeadmPrograms() {
  const directory = await condaPrograms("kubernetes-server=1.34", "kubernetes-client=1.34");
  return { KUBEADM: join(directory, "kubeadm"), ETCDCTL: await goProgram("etcdctl") };
}

describe.skipIf(!canIsolate)("the binary under the name etcd", () => {
  test("runs in kubeadm's static pods, which grow, are restored, and shrink", async () => {
    await passes("kubeadm.ts", 5, { ...(await kubeadmPrograms()), ETCDUTL: await etcdTool("etcdutl") });
  });

  test("takes over from kubeadm's etcd as a second static pod", async () => {
    await passes("kubeadm-move.ts", 3, { ...(await kubeadmPrograms()), ETCD: await goProgram("etcd") });
  });

  test("starts as Cilium's tests, k3s and kind start etcd", async () => {
    await passes("command-lines.ts", 3, await kubeadmPrograms());
  });

  test("runs in Debian's unit, with Debian's etcdctl", async () => {
    await passes("debian-unit.ts", 3, {
      UNPACKED: (await installDebianPackages("etcd-server", "etcd-client")).root,
    });
  });
});
