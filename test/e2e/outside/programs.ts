/** The programs that judge kvraft's etcd port, and how tests run them. */
import { closeSync, existsSync, openSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";
import { awaitExit, until } from "../../support/wait.ts";

const goModule = join(import.meta.dir, "go");

function need(tool, where) {
  if (Bun.which(tool) === null)
    throw new Error(`Cannot install the programs of this test: ${tool} is missing; ${where}`);
}

/** Builds a directory of `go`, which may be a module of its own. One with tests gives a program that runs them. */
export async function goProgram(name) {
  need("go", "see https://go.dev/doc/install");
  const files = ["go.sum", ...readdirSync(join(goModule, name)).map((file) => join(name, file))];
  const version = Bun.hash(files.map((file) => readFileSync(join(goModule, file), "utf8")).join());
  const verb = files.some((file) => file.endsWith("_test.go")) ? ["test", "-c", "-vet=off"] : ["build"];
  const build = (directory) =>
    runInstaller("go", "-C", join(goModule, name), ...verb, "-o", join(directory, name), ".");
  return join(await installOnce(`go-${name}-${version.toString(16)}`, build), name);
}

const etcdPackages = {
  etcdutl: ["build", "go.etcd.io/etcd/etcdutl/v3"],
  common: ["test", "-c", "-vet=off", "-tags=e2e", "go.etcd.io/etcd/tests/v3/common"],
};

/** Builds one of `etcdPackages`, in the version that the Go module names, and returns the program. */
export async function etcdTool(name) {
  need("go", "see https://go.dev/doc/install");
  const version = Bun.hash(readFileSync(join(goModule, "go.sum"))).toString(16);
  const [verb, ...rest] = etcdPackages[name];
  const build = (directory) => runInstaller("go", "-C", goModule, verb, "-o", join(directory, name), ...rest);
  return join(await installOnce(`go-${name}-${version}`, build), name);
}

/** Returns the directory with the programs of packages from conda-forge. */
export async function condaPrograms(...packages) {
  const install = (directory) => {
    need("micromamba", "see https://mamba.readthedocs.io");
    return runInstaller(
      "micromamba",
      "create",
      "-y",
      "-q",
      "-p",
      join(directory, "env"),
      "-c",
      "conda-forge",
      ...packages,
    );
  };
  return join(await installOnce(`conda-${packages.join("_").replace(/[^\w.-]/g, "")}`, install), "env/bin");
}

/** Runs a program to its end. */
export async function run(command, { stdin = "", env = {}, cwd = undefined } = {}) {
  const child = track(
    Bun.spawn(command, {
      stdin: Buffer.from(stdin),
      stdout: "pipe",
      stderr: "pipe",
      env: { ...process.env, ...env },
      cwd,
    }),
  );
  const [stdout, stderr, status] = await Promise.all([
    child.stdout.text(),
    child.stderr.text(),
    child.exited,
  ]);
  return { stdout, stderr, status };
}

/** Returns the output of a program that must succeed. */
export async function outputOf(command, options) {
  const { stdout, stderr, status } = await run(command, options);
  if (status !== 0)
    throw new Error(
      `${command.join(" ")} ended with ${status}\n${stdout.slice(-6000)}${stderr.slice(-3000)}`,
    );
  return stdout;
}

/** Starts a program whose output goes to a file. */
export function background(command, options = {}) {
  const path = join(temporaryDirectory(), "log");
  const log = openSync(path, "w");
  const child = track(Bun.spawn(command, { stdin: "ignore", ...options, stdout: log, stderr: log }));
  closeSync(log);
  const kill = async (signal = "SIGKILL") => {
    child.kill(signal);
    await awaitExit(child);
  };
  return {
    child,
    kill,
    log: () => (existsSync(path) ? readFileSync(path, "utf8") : ""),
    [Symbol.asyncDispose]: () => kill(),
  };
}

/** Starts a real etcd of one member. It does not sync, because no test lets it crash. */
export async function startEtcd(program = goProgram("etcd"), dataDir = join(temporaryDirectory(), "etcd")) {
  const [address, peerAddress] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  const url = `http://${address}`;
  const etcd = background([
    await program,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=http://${peerAddress}`,
    "--unsafe-no-fsync",
    "--bcrypt-cost=4",
  ]);
  const isHealthy = () =>
    fetch(`${url}/health`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until("etcd is healthy", isHealthy, 60_000, etcd.log);
  return { ...etcd, address, url };
}
