// Goal: what a program stores does not depend on how it was built.
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { z } from "zod";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { onStage } from "./stage.ts";

afterAll(cleanUp);

test("programs that are compiled for ES2017 and minified store what their source stores", async () => {
  const directory = temporaryDirectory();
  const flags = [
    "--ignoreConfig",
    "--noCheck",
    "--target",
    "es2017",
    "--module",
    "esnext",
    "--outDir",
    directory,
  ];
  await Bun.$`node_modules/.bin/tsc test/support/typed-programs.ts ${flags}`;
  const { outputs } = await Bun.build({
    entrypoints: [join(directory, "typed-programs.js")],
    outdir: join(directory, "minified"),
    target: "node",
    minify: true,
  });
  // The compiler has replaced each rest of an object by a helper, which the minifier has renamed.
  expect(await outputs[0].text()).toContain("propertyIsEnumerable");
  const { runPrograms, zodForms } = await import(outputs[0].path);
  await onStage(async ({ client }) => {
    const { found, wanted } = await runPrograms(client, "zod4", zodForms(z));
    expect(found).toEqual(wanted);
    expect(found["preprocess removes password"]).toEqual({ name: "ada" });
  })();
});
