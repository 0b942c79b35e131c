import { afterAll, expect, test } from "bun:test";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { linkAsEtcd } from "../etcd/as-etcd.ts";
import { thingDefinition } from "./kubernetes.ts";
import { condaPrograms, goProgram, outputOf } from "./programs.ts";

afterAll(cleanUp);

test("controller-runtime's envtest starts kvraft as its etcd, serves a custom resource, and stops it", async () => {
  const cwd = temporaryDirectory();
  await Bun.write(`${cwd}/crds/things.json`, JSON.stringify(thingDefinition));
  const env = {
    TEST_ASSET_ETCD: linkAsEtcd(),
    KUBEBUILDER_ASSETS: await condaPrograms("kubernetes-server=1.34", "kubernetes-client=1.34"),
    KUBEBUILDER_ATTACH_CONTROL_PLANE_OUTPUT: "true",
    KUBEBUILDER_CONTROLPLANE_START_TIMEOUT: "5m",
    KUBEBUILDER_CONTROLPLANE_STOP_TIMEOUT: "5m",
    USE_EXISTING_CLUSTER: "false",
    XDG_CACHE_HOME: cwd,
    TMPDIR: cwd,
  };
  const output = await outputOf([await goProgram("envtest")], { cwd, env });
  expect(output).toContain("stale update: Conflict\nevents: MODIFIED DELETED\n");
}, 1_800_000);
