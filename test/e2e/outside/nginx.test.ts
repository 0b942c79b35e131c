import { expect, test } from "bun:test";
import { installDebianPackages } from "./install.ts";

const { root, environment } = await installDebianPackages("nginx");

test("Debian's nginx runs from its own folder", () => {
  const { stderr } = Bun.spawnSync([`${root}/usr/sbin/nginx`, "-v"], { env: environment });
  expect(`${stderr}`).toStartWith("nginx version");
});
