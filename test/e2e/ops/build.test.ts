// Goal: the README's `make run` and `make test` work with the settings of other people's machines.
import { afterAll, expect, test } from "bun:test";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { outputOf, run } from "../outside/programs.ts";
import { root } from "../page-shell.ts";

afterAll(cleanUp);

/** The `make` that runs these tests must not hand its settings down. */
const env = { MAKEFLAGS: "", no_proxy: "", NO_PROXY: "" };

function copyOf(...paths) {
  const directory = temporaryDirectory();
  for (const path of paths.filter((path) => existsSync(join(root, path))))
    cpSync(join(root, path), join(directory, path), { recursive: true });
  return directory;
}

test.if(Bun.which("npm") !== null).each([{ NODE_ENV: "production" }, { npm_config_omit: "dev" }])(
  "make installs the development dependencies with %j",
  async (setting) => {
    const cwd = copyOf("Makefile");
    // A package in a directory needs no registry.
    await Bun.write(`${cwd}/tool/package.json`, '{"name": "tool", "version": "1.0.0"}');
    await Bun.write(`${cwd}/package.json`, '{"devDependencies": {"tool": "file:tool"}}');
    await outputOf(["npm", "install", "--package-lock-only", "--offline", "--no-audit"], { cwd });
    await run(["make", "node_modules/.installed", "BUN=true"], { cwd, env: { ...env, ...setting } });
    expect(existsSync(`${cwd}/node_modules/tool`)).toBe(true);
  },
);

test("the smoke test of make test asks no proxy for its own servers, and ignores NODE_ENV", async () => {
  const asked = [];
  using proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: ({ url }) => new Response(`${asked.push(url)}`, { status: 502 }),
  });
  const recipe = 'probe: ; @echo "$$NODE_ENV|$$no_proxy"; $(RUN) test/e2e/smoke.test.ts';
  const { stdout, stderr, status } = await run(["make", "-s", "--eval", recipe, "probe"], {
    cwd: root,
    env: { ...env, http_proxy: proxy.url.href, NO_PROXY: "mirror.example", NODE_ENV: "production" },
  });
  expect(asked).toEqual([]);
  expect(status, stderr).toBe(0);
  expect(stdout).toStartWith("|mirror.example,");
});

test("a clone has the same bytes when git is set to write CRLF", async () => {
  const files = ["Makefile", "ops/package/build.sh", "docs/concepts.md"];
  const cwd = copyOf(".gitattributes", ...files);
  const git = "git -c core.autocrlf=true -c core.safecrlf=false";
  await outputOf(["sh", "-ec", `git init; ${git} add .; ${git} checkout-index --all --prefix=clone/`], {
    cwd,
  });
  const differs = (file) => !readFileSync(join(cwd, "clone", file)).equals(readFileSync(join(root, file)));
  expect(files.filter(differs)).toEqual([]);
});

test.each([
  ["is killed", "kill -KILL $$", /Cannot build dist\/kvraft: the compiler was killed.*about 400 MB/],
  ["finds a mistake", "echo no such import; exit 1", /^no such import\nmake/m],
])("the build names the cause when the compiler %s", async (_, script, message) => {
  const cwd = copyOf("Makefile", "package.json", "ops/package/compile.sh");
  writeFileSync(`${cwd}/compiler`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const inputs = ["node_modules/.installed", "dist/console", "dist/notices"];
  const command = ["make", "dist/kvraft", "BUN=./compiler", ...inputs.map((path) => `--old-file=${path}`)];
  const { status, stderr } = await run(command, { cwd, env });
  expect(stderr).toMatch(message);
  expect(status).toBe(2);
});
