import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { ClaimingDisk } from "../../../src/env/disk/directory-claim.ts";

test.if(process.platform === "linux")(
  "a directory that an earlier release has claimed cannot be locked",
  () => {
    const directory = mkdtempSync(`${tmpdir()}/kvraft-claim-`);
    const { dev, ino } = statSync(directory, { bigint: true });
    using _claim = Bun.listen({ unix: `\0kvraft-folder-${dev}-${ino}`, socket: { data() {} } });
    expect(new ClaimingDisk().lock(`${directory}/LOCK`)).toBeUndefined();
    rmSync(directory, { recursive: true });
  },
);
