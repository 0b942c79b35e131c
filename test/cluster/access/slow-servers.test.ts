// Goal: a call's timeout holds for each of its waits, also for those that have a shorter limit by default.
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import * as passwords from "../../support/simulated/quick-passwords.ts";
import { World as Shell } from "../../unit/cli/world.ts";
import { onStage } from "../coordination/stage.ts";
import { root, withUsers } from "./client-stage.ts";

afterEach(() => mock.restore());

test("a long timeout outlasts slow hashes of passwords", async () => {
  const { quickPasswords } = passwords;
  let hashMs = 20;
  spyOn(passwords, "quickPasswords").mockImplementation((clock) =>
    quickPasswords({ after: (_, run) => clock.after(hashMs, run) }),
  );
  await withUsers(async ({ as }) => {
    hashMs = 3500;
    const admin = as({ ...root, timeoutMs: 20_000 });
    await admin.users.add("bob", "secret of bob");
    expect((await admin.auth.login("bob", "secret of bob")).token).not.toBe("");
    await admin.users.changeOwnPassword(root.password, "a new secret");
  })();
});

test.each(["upgrade status", "upgrade finalize --yes", "status"])(
  "%s waits for a slow server until --timeout",
  (line) =>
    onStage(async ({ world }) => {
      const shell = new Shell();
      shell.openClient = async (_, timeoutMs) => world.client(timeoutMs);
      const statusAfter = async (timeout) => {
        world.machines[0].mute(true);
        world.clock.after(4000, () => world.machines[0].mute(false));
        return (await shell.run(...line.split(" "), "--timeout", timeout)).status;
      };
      expect([await statusAfter("20s"), await statusAfter("2s")]).toEqual([0, 3]);
    })(),
);
