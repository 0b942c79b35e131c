import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

afterAll(cleanUp);

test("Ctrl-C at a question of init does not accept the proposal, and writes no file", async () => {
  const cwd = temporaryDirectory();
  let screen = "";
  const child = track(
    Bun.spawn([binary, "init", "--servers", "a", "--me", "0", "--http", "off"], {
      cwd,
      env: cleanEnvironment(),
      terminal: {
        data: (_, bytes) => {
          screen += Buffer.from(bytes);
        },
      },
    }),
  );
  await until("the question", () => screen.includes("] > "));
  child.terminal!.write("\x03");
  expect([await child.exited, readdirSync(cwd)]).toEqual([130, []]);
  child.terminal!.close();
});

test("init for several machines does not take the data directory of an earlier server", async () => {
  const cwd = temporaryDirectory();
  await Bun.write(join(cwd, "data/server1/identity"), "");
  const init = (...more) => kvraft(["init", "--servers", "db1,db2,db3", "--yes", ...more], { cwd });
  expect(await init()).toMatchObject({ code: 2, stderr: expect.stringContaining("data/server1 has data") });
  expect((await init("--data-dir", "new")).code).toBe(0);
});
