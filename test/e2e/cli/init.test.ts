import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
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
