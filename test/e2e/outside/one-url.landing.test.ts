// Goal: the URL of `kvraft dev` serves Go and Python alike, with the program of the Go guide.
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { binary } from "../../support/processes/binary.ts";
import { installPythonPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { atEnd, cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { pythonSource } from "../contract/drivers.ts";
import { goProgram, outputOf } from "./programs.ts";

afterAll(cleanUp);

const guide = readFileSync("docs/go.md", "utf8");

test("the guide shows the program that this test runs", () =>
  expect(guide).toContain(readFileSync(`${import.meta.dir}/go/guide/main.go`, "utf8")));

test("Go and Python share an array key and a counter, which keeps its TTL", async () => {
  const [program, bin] = await Promise.all([goProgram("guide"), installPythonPackages("httptools==0.9.0")]);
  const cwd = temporaryDirectory();
  atEnd(() => outputOf([binary, "dev", "--stop"], { cwd }));
  const dev = [binary, "dev", "--detach", "--url", "--nodes=1", `--port=${freePorts(1)[0]}`];
  const env = { KVRAFT_URL: (await outputOf(dev, { cwd })).trim(), PYTHONPATH: pythonSource };
  const run = (...command: string[]) => outputOf(command, { cwd, env });
  const go = () => run("sh", "-c", `eval "$(${binary} env --write-ca ca.crt --shell)"; ${program}`);
  const python = (call: string) =>
    run(`${bin}/python`, "-Bc", `import kvraft; print(kvraft.connect().${call})`);
  const increment = () => python('increment("shop/requests", ttl=3600)');
  const hasTtl = async () =>
    /"(expires|lease)"/.test(await run(binary, "get", "shop/requests", "-o", "json"));

  expect(await go()).toBe(/```text\n(.*?)```/s.exec(guide)[1]);
  expect(await python('get_text(("shop", "orders", "tea/green", 12))')).toBe('{"count":2}\n');
  expect([await increment(), await hasTtl()]).toEqual(["2\n", true]);
  await run(binary, "delete", "shop/requests");
  expect(await increment()).toBe("1\n");
  expect([await go(), await hasTtl()]).toEqual([expect.stringContaining("requests: 2\n"), true]);
});
