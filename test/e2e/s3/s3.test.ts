import { afterAll, expect, test } from "bun:test";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";

// The cases run in a network with only loopback, so that not even a bug can reach a real service.

afterAll(cleanUp);

const inOwnNetwork = ["unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
const hasOwnNetwork = Bun.which("unshare") !== null && Bun.spawnSync([...inOwnNetwork, "true"]).success;

test.skipIf(!hasOwnNetwork)(
  "S3 with faults, private CAs and the credentials of pods",
  async () => {
    const command = [process.execPath, "test", "--timeout", "120000", `${import.meta.dir}/cases.ts`];
    const env = cleanEnvironment({ KVRAFT_BINARY: binary });
    const child = track(Bun.spawn([...inOwnNetwork, ...command], { env, stdout: "ignore", stderr: "pipe" }));
    const report = await child.stderr.text();
    expect(await child.exited, report).toBe(0);
  },
  600_000,
);
