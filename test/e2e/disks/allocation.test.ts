import { afterAll, expect, test } from "bun:test";
import { constants } from "node:os";
import { join } from "node:path";
import { withFaults } from "../../support/injection/faults.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test.each([
  ["ENOSPC", "0"],
  ["EDQUOT", "0"],
  ["EPERM", "undefined"],
  ["EINTR", "undefined"],
  ["EOPNOTSUPP", "undefined"],
])("only a lack of space makes an allocation fall short: %s gives %s", async (name, result) => {
  const env = { ...process.env, KVRAFT_TEST_NO_ALLOCATION: String(constants.errno[name]) };
  const [module, file] = [
    join(import.meta.dir, "../../../src/env/disk/allocate.ts"),
    join(temporaryDirectory(), "spare"),
  ];
  const script = `String(require(${JSON.stringify(module)}).allocate(${JSON.stringify(file)}, 65536))`;
  const child = Bun.spawn(withFaults([process.execPath, "--print", script], env), { env });
  expect(await child.stdout.text()).toBe(`${result}\n`);
});
