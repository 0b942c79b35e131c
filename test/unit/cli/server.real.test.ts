import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../support/wait.ts";

const main = join(import.meta.dir, "../../../src/main.ts");

/** Returns a free port. Another process could take it before the server does. */
function freePort(): number {
  const listener = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const { port } = listener;
  listener.stop(true);
  return port;
}

/** Starts a cluster of one server in a new directory, and waits until its log contains `text`. */
async function startServer(text: string) {
  const directory = mkdtempSync(join(tmpdir(), "kvraft-server-"));
  const configPath = join(directory, "n.yml");
  const port = freePort();
  writeFileSync(
    configPath,
    `me: 0\nservers: [{ip: 127.0.0.1, port: ${port}}]\ndataDir: ${JSON.stringify(join(directory, "d"))}\n`,
  );
  const child = Bun.spawn([process.execPath, main, "server", configPath], {
    stdin: "ignore",
    stderr: "pipe",
  });
  const log = { text: "" };
  const reading = (async () => {
    for await (const chunk of child.stderr) log.text += Buffer.from(chunk).toString();
  })();
  await until(
    text,
    () => log.text.includes(text),
    undefined,
    () => log.text,
  );
  const ended = async () => {
    const status = await child.exited;
    await reading;
    rmSync(directory, { recursive: true, force: true });
    return { status, log: log.text };
  };
  return { child, directory, port, ended };
}

test("a server that gets a signal to stop ends with status 0, and logs the reason", async () => {
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    const { child, ended } = await startServer("ready:");
    child.kill(signal);
    const { status, log } = await ended();
    expect(status).toBe(0);
    expect(log).toMatch(new RegExp(`^\\d{4}-\\d\\d-\\d\\dT[\\d:.]+Z info {2}stopping: ${signal}$`, "m"));
  }
});

test("a server whose directory was removed ends with status 1 at its stop, and prints the reason", async () => {
  const { child, directory, port, ended } = await startServer("ready:");
  // So the server has something to store.
  const put = [process.execPath, main, "put", "a", "1", "-e", `127.0.0.1:${port}`, "--timeout", "1m"];
  expect(await Bun.spawn(put).exited).toBe(0);
  rmSync(join(directory, "d"), { recursive: true });
  child.kill("SIGTERM");
  const { status, log } = await ended();
  expect(log).toMatch(/^\S+Z error Cannot go on with .*: it was removed/m);
  expect(status).toBe(1);
});

test.each(["server --check-config", "snapshot restore backup"])(
  "%s does not ignore a configuration that is given with -c",
  (words) => {
    const { exitCode, stderr } = Bun.spawnSync([process.execPath, main, ...words.split(" "), "-c", "n.yml"], {
      env: { KVRAFT_ME: "0", KVRAFT_SERVERS: "[{ip: 127.0.0.1, port: 5001}]" },
    });
    expect(stderr.toString()).toContain('give "n.yml" as the last argument');
    expect(exitCode).toBe(2);
  },
  30_000,
);
