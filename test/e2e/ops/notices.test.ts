import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { noticesOf } from "../../../ops/package/notices.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("kvraft licenses names Bun and each package that the server or the console imports", async () => {
  const { stdout } = await kvraft(["licenses"]);
  expect(stdout).toBe(readFileSync("THIRD-PARTY-NOTICES", "utf8"));
  const names = new Set(["Bun"]);
  for (const file of new Bun.Glob("{src,web}/**/*.{ts,tsx}").scanSync())
    for (const { path } of new Bun.Transpiler({ loader: file.split(".").at(-1) }).scanImports(
      readFileSync(file),
    ))
      if (!/^(\.|node:|bun\b|kvraft|react|abstract-level)/.test(path))
        names.add(/^(@[^/]+\/)?[^/]+/.exec(path)[0]);
  expect(names.size).toBeGreaterThan(10);
  expect([...names].filter((name) => !stdout.includes(`\n${name} `))).toEqual([]);
  expect(stdout).toContain("Copyright 2008 Google");
});

test("a bundled package without a licence fails the build", async () => {
  const directory = temporaryDirectory();
  await Bun.write(join(directory, "main.js"), 'import "bare";');
  await Bun.write(join(directory, "node_modules/bare/package.json"), '{"name": "bare", "version": "1.0.0"}');
  await Bun.write(join(directory, "node_modules/bare/index.js"), "console.log(1);");
  await expect(noticesOf([join(directory, "main.js")])).rejects.toThrow(
    "Cannot bundle bare: it has no licence",
  );
  await Bun.write(join(directory, "node_modules/bare/LICENSE"), "Use it.");
  expect(await noticesOf([join(directory, "main.js")])).toContain("Use it.");
});
