import { afterAll, expect, test } from "bun:test";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { outputOf } from "../../e2e/outside/programs.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test.if(process.env.SLOW === "1")(
  "the fuzz targets give the same results compiled ahead of time as from source",
  async () => {
    const [cwd, main] = [temporaryDirectory(), "test/faults/fuzz/digest-main.ts"];
    for (const name of ["src", "test", "package.json", "tsconfig.json"])
      cpSync(name, join(cwd, name), { recursive: true });
    for (const name of ["node_modules", "dist"]) symlinkSync(resolve(name), join(cwd, name));
    // The compiler checks types first, and tests need none.
    for (const path of new Bun.Glob("test/**/*.ts").scanSync({ cwd, absolute: true }))
      writeFileSync(path, `// @ts-nocheck\n${readFileSync(path)}`);
    await outputOf(
      [process.execPath, "build", "--compile", "--aot", "--minify-syntax", "--outfile=digest", main],
      { cwd },
    );
    const compiled = await outputOf([join(cwd, "digest")]);
    console.log(compiled);
    expect(compiled).toBe(await outputOf([process.execPath, main]));
  },
  1_800_000,
);
