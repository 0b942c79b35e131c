import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { ServerProcess } from "../../support/processes/server-process.ts";
import { until } from "../../support/wait.ts";

afterAll(cleanUp);

test("at a terminal, a typed command fails at once without servers, and one in a script waits", async () => {
  const directory = temporaryDirectory();
  const servers = [{ ip: "127.0.0.1", port: freePorts(1)[0] }];
  const server = new ServerProcess(join(directory, "server.yml"), join(directory, "server.txt"));
  writeFileSync(server.configPath, JSON.stringify({ me: 0, servers, dataDir: join(directory, "data") }));
  const put = `"${binary}" -c "${server.configPath}" --timeout 1h put a 1`;
  writeFileSync(join(directory, "script"), `echo script "begins"\n${put}\necho "script ends with $?"\n`);
  let shown = "";
  const data = (_: unknown, bytes: Uint8Array) => {
    shown += Buffer.from(bytes).toString();
  };
  const see = (text: string) =>
    until(
      text,
      () => shown.includes(text),
      30_000,
      () => shown,
    );
  // The option -c makes the terminal that of the shell's session, which job control needs.
  const command = ["setsid", "-c", "-w", "bash", "--norc", "-i"];
  const shell = track(Bun.spawn(command, { cwd: directory, env: cleanEnvironment(), terminal: { data } }));
  shell.terminal!.write(`${put}; echo "typed ends with $?"; sh script; exit\n`);
  await see("typed ends with 3");
  await see("script begins");
  await Bun.sleep(1000);
  server.start();
  await see("script ends with 0");
  expect(await server.stop()).toBe(0);
}, 90_000);

test("beside a silent address, a short command with a short timeout is served, and a lasting one names that address", async () => {
  const directory = temporaryDirectory();
  const [port] = freePorts(1);
  const server = new ServerProcess(join(directory, "server.yml"), join(directory, "server.txt"));
  const servers = [{ ip: "127.0.0.1", port }];
  writeFileSync(server.configPath, JSON.stringify({ servers, dataDir: join(directory, "data") }));
  server.start();
  using silent = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const run = async (...words) => {
    const flags = ["-e", `127.0.0.1:${port},127.0.0.1:${silent.port}`, "--timeout=290ms"];
    const child = Bun.spawn([binary, ...flags, ...words], { env: cleanEnvironment(), stderr: "pipe" });
    return (await child.exited) === 0 ? child.stdout.text() : child.stderr.text();
  };
  // On a busy machine, single runs may miss so short a timeout.
  await until("a put", async () => (await run("put", "a", "1")) === "OK\n");
  await until("a TTL", async () => !(await run("ttl", "a")).includes("Cannot"));
  const cause = `127.0.0.1:${silent.port} did not answer in time`;
  await until("the cause", async () => (await run("watch", "a")).includes(cause));
  expect(await server.stop()).toBe(0);
});

test("watch --wait tells a changed cause", async () => {
  const [port] = freePorts(1);
  const command = [binary, "watch", "a", "--wait", "-e", `127.0.0.1:${port}`, "--timeout=1s"];
  const child = track(Bun.spawn(command, { env: cleanEnvironment(), stderr: "pipe" }));
  let said = "";
  void (async () => {
    for await (const chunk of child.stderr) said += Buffer.from(chunk).toString();
  })();
  await until("the first cause", () => /waits for a server: .*nothing listens/.test(said));
  const refusal = 'HTTP/1.1 403 Forbidden\r\n\r\n{"message":"the certificate is revoked"}';
  using _refusing = Bun.listen({
    hostname: "127.0.0.1",
    port,
    socket: { data: (socket) => void socket.write(refusal) },
  });
  await until(
    "the new cause",
    () => /waits for a server: .*certificate is revoked/.test(said),
    undefined,
    () => said,
  );
  child.kill();
});
