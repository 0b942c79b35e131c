import { afterAll, expect, test } from "bun:test";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

// Goal: with the line of docs/watch.md, a directory of 50 files reaches nginx by exactly one reload. nginx's log counts them.

const { root, environment } = await installDebianPackages("nginx");
const [recipe] = /^kvraft watch .*nginx.*$/m.exec(
  readFileSync(join(import.meta.dir, "../../../docs/watch.md"), "utf8"),
);
afterAll(cleanUp);

test("nginx serves a synced setting after one reload, also across a kill of the leader", async () => {
  await using cluster = await Cluster.start();
  const [directory, settings, [port]] = [temporaryDirectory(), temporaryDirectory(), freePorts(1)];
  const write = (name, text) => writeFileSync(join(directory, name), text, { mode: 0o755 });
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  write("site.conf", "return 200 none;");
  write(
    "nginx.conf",
    `daemon off; pid nginx.pid; error_log log notice; events {}
    http { access_log off; keepalive_timeout 0; ${paths.join(" ")} server { listen 127.0.0.1:${port}; include site.conf; } }`,
  );
  write("nginx", `#!/bin/sh\nexec '${root}/usr/sbin/nginx' -p '${directory}' -c nginx.conf -e log "$@"`);
  symlinkSync(binary, join(directory, "kvraft"));
  const env = cleanEnvironment({
    ...environment,
    PATH: `${directory}:${environment.PATH}`,
    KVRAFT_ENDPOINTS: cluster.endpoints,
  });
  const start = (line) =>
    track(Bun.spawn(["sh", "-c", `exec ${line}`], { cwd: directory, env, stderr: "ignore" }));
  const served = () =>
    fetch(`http://127.0.0.1:${port}`)
      .then((response) => response.text())
      .catch(() => "");
  const reloadsAt = async (text) => {
    await until(`nginx serves ${text}`, async () => (await served()) === text);
    return readFileSync(join(directory, "log"), "utf8").split(": reconfiguring").length - 1;
  };
  const sync = async (text) => {
    for (let at = 0; at < 50; at++)
      writeFileSync(join(settings, at === 0 ? "site.conf" : `${at}`), `return 200 ${text};`);
    expect(
      (await cluster.cli(["import", settings, "--prefix", "web/", "--sync", "--timeout", "30s"])).code,
    ).toBe(0);
  };

  await using _nginx = start("nginx");
  expect(await reloadsAt("none")).toBe(0);
  await sync("first");
  await using _watch = start(recipe);
  expect(await reloadsAt("first")).toBe(1);
  await sync("second");
  expect(await reloadsAt("second")).toBe(2);

  const leader = await cluster.awaitLeader();
  await cluster.kill9(leader);
  await sync("second");
  await sync("after-a-kill");
  expect(await reloadsAt("after-a-kill")).toBe(3);
  cluster.restart(leader);
  await cluster.awaitEqual();
  await sync("before-a-kill");
  await cluster.kill9(await cluster.awaitLeader());
  expect(await reloadsAt("before-a-kill")).toBe(4);
  await sync("last");
  expect(await reloadsAt("last")).toBe(5);
});
