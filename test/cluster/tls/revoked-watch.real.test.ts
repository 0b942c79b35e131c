import { afterAll, expect, spyOn, test } from "bun:test";
import { copyFileSync } from "node:fs";
import { makeKVClient } from "../../../src/client/kv-client.ts";
import { realClientEnv } from "../../../src/env/client-env.ts";
import { TestCa } from "../../support/certificates.ts";
import { until } from "../../support/wait.ts";
import { host, Stage } from "./stage.ts";

const stage = new Stage();
afterAll(() => stage.close());

test("a watch whose certificate is revoked names the cause, and goes on with a new certificate", async () => {
  using emitted = spyOn(process, "emitWarning").mockImplementation(() => {});
  const ca = await TestCa.make(`${stage.directory}/ca`);
  const [own, first, second] = [await ca.server(), await ca.client("app"), await ca.client("renewed")];
  await ca.revoke();
  const node = stage.start({ tls: { cert: own.cert, key: own.key, clientCa: ca.ca, crl: ca.crl } });
  const real = realClientEnv();
  let skippedMs = 0;
  const clock = {
    monotonicMs: () => real.clock.monotonicMs() + skippedMs,
    wallMs: () => real.clock.wallMs(),
    after: (ms, run) => real.clock.after(ms, run),
    soon: (run) => real.clock.soon(run),
  };
  const tls = { ca: ca.ca, cert: first.cert, key: first.key };
  await using client = makeKVClient(`${host}:${node.port}`, {
    tls,
    env: { ...real, clock },
    timeoutMs: 60_000,
  });
  const delays = [];
  const watch = client.watch({ onDelay: (reason) => delays.push(reason) });
  await watch.started;

  await ca.revoke(first);
  node.server.reload(node.config);
  await until("the watch is delayed", () => delays.length > 0);
  skippedMs = 30_000;
  await until("a warning", () => emitted.mock.calls.length > 0);
  expect(emitted.mock.calls).toEqual([
    [expect.stringContaining("revoked"), { type: "KvraftWarning", code: "KVRAFT_WATCH_DELAYED" }],
  ]);

  for (const part of ["cert", "key"]) copyFileSync(second[part], first[part]);
  const revision = await stage.client(node.port, tls).put("flag", "on");
  for await (const update of watch) return expect(update.revision).toBe(revision);
});
