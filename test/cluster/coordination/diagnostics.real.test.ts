import { expect, test } from "bun:test";
import { freePorts } from "../../support/processes/ports.ts";

test("the library opens the diagnostics channels, and the command does not", () => {
  const source = `import { subscribe } from "node:diagnostics_channel";
    import { makeKVClient } from "./src/client/kv-client.ts";
    import { openClient } from "./src/cli/open-client.ts";
    const servers = [{ host: "127.0.0.1", port: ${freePorts(1)[0]} }];
    subscribe("tracing:kvraft:call:start", ({ key }) => console.log(key));
    for (const [key, open] of [
      ["command", () => openClient({ exitsSoon: true }, servers, 10)],
      ["library", () => makeKVClient(servers, { timeoutMs: 10 })],
    ]) {
      await using client = open();
      await client.get(key).catch(() => {});
    }`;
  const { stdout, stderr } = Bun.spawnSync([process.execPath, "-e", source]);
  expect([`${stdout}`, `${stderr}`]).toEqual(["library\n", ""]);
});
