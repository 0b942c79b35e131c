import { afterAll, describe, expect, test } from "bun:test";
import { constants } from "node:os";
import { $ } from "bun";
import { canPoseAsMac, type PosingMac, poseAsMac } from "../../support/pose-as-mac.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

// Goal: on macOS, nothing counts as durable before F_FULLFSYNC has succeeded. Only the first test uses the real call.

afterAll(cleanUp);

async function outcomes(directory: string, mac?: PosingMac, errno?: number): Promise<string[]> {
  const variables = { ...process.env, ...mac?.variables, ...(errno && { FLUSH_ERRNO: `${errno}` }) };
  const main = `${import.meta.dir}/drive-cache-main.ts`;
  const text = await $`${process.execPath} ${mac?.flags ?? []} ${main} ${directory}`.env(variables).text();
  return text.trimEnd().split("\n");
}

const each = (pattern: RegExp) => Array(8).fill(expect.stringMatching(pattern));

test("each way to sync works on this system", async () => {
  expect(await outcomes(temporaryDirectory())).toEqual(each(/: ok$/));
});

describe.skipIf(!canPoseAsMac)("as on macOS", () => {
  test("each way to sync flushes the drive's cache before it returns", async () => {
    const [directory, mac] = [temporaryDirectory(), poseAsMac(temporaryDirectory())];
    expect(await outcomes(directory, mac)).toEqual(each(/: ok$/));
    expect(mac.flushed().map((line) => line.replace(directory, "."))).toEqual([
      ...["./file", "sync has returned"],
      ...["./file", "beginSync has returned"],
      ...["./file", "writeDurably has returned"],
      ...[".", "syncFolder has returned"],
      ...[".", "beginSyncFolder has returned"],
      ...["./table", "table has returned"],
      ...["./backup.part", ".", "backup has returned"],
      ...["./changes.part", ".", "storage has returned"],
    ]);
  });

  test("a flush that fails is an error, unless the file system has no such call", async () => {
    const mac = poseAsMac(temporaryDirectory());
    expect(await outcomes(temporaryDirectory(), mac, constants.errno.EIO)).toEqual(each(/: Cannot .*EIO/));
    expect(await outcomes(temporaryDirectory(), mac, constants.errno.ENOTSUP)).toEqual(each(/: ok$/));
  });
});
