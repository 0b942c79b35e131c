import { afterAll, expect, test } from "bun:test";
import { copyFileSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import {
  installDebianPackages,
  installOnce,
  installPythonPackages,
  runInstaller,
} from "../../support/processes/install.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { condaPrograms, outputOf, startEtcd } from "./programs.ts";

// Goal: other implementations of HTTP/2 work with ours. Three of them put 30 MB, list it in one answer, and wait for its
// events. Rust's closes a connection that holds too many small frames, so it gets a burst of small events.

afterAll(cleanUp);

const source = (name) => join(import.meta.dir, "grpc-clients", name);

async function java() {
  const hasTools = Bun.which("mvn") !== null && Bun.which("javac") !== null;
  const tools = hasTools ? [] : ["env", `PATH=${await condaPrograms("maven")}:${process.env.PATH}`];
  const jars = await installOnce("jetcd-0.8.5", (directory) => {
    copyFileSync(source("pom.xml"), join(directory, "pom.xml"));
    const flags = ["-q", "-B", "-f", directory, `-Dmaven.repo.local=${directory}/repository`];
    return runInstaller(
      ...tools,
      "mvn",
      ...flags,
      "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies",
    );
  });
  return [
    ...tools,
    "java",
    "-XX:TieredStopAtLevel=1",
    "-cp",
    `${jars}/target/dependency/*`,
    source("Smoke.java"),
  ];
}

async function python() {
  return [
    join(await installPythonPackages("etcd3==0.12.0", "protobuf==3.20.3"), "python"),
    source("smoke.py"),
  ];
}

async function rust() {
  const files = readdirSync(source("rust")).sort();
  const version = Bun.hash(files.map((file) => readFileSync(source(`rust/${file}`), "utf8")).join());
  const root = await installOnce(`rust-watcher-${version.toString(16)}`, async (directory) => {
    const { environment } = await installDebianPackages("protobuf-compiler", "libprotobuf-dev");
    if (Bun.which("cargo") === null) environment.PATH = `${await condaPrograms("rust")}:${environment.PATH}`;
    const variables = Object.entries(environment).map((pair) => pair.join("="));
    const target = join(directory, "target");
    const flags = [
      "--quiet",
      "--locked",
      `--manifest-path=${source("rust/Cargo.toml")}`,
      `--target-dir=${target}`,
    ];
    await runInstaller("env", ...variables, "cargo", "build", ...flags);
    copyFileSync(join(target, "debug/watcher"), join(directory, "watcher"));
    rmSync(target, { recursive: true });
  });
  return join(root, "watcher");
}

test.each([
  ["jetcd on Java", java],
  ["etcd3 on Python", python],
  ["etcd3 on Node.js", () => ["node", source("smoke.mjs")]],
])("%s puts, lists and watches under mutual TLS", async (_, install) => {
  const command = await install();
  const ca = await TestCa.make(temporaryDirectory());
  await using cluster = await Cluster.start({
    nodes: 1,
    etcd: {},
    tls: await ca.server(["localhost", "127.0.0.1"]),
  });
  const { cert, key } = await ca.client("worker");
  expect(await outputOf([...command, new URL(cluster.etcdUrls[0]).port, ca.ca, cert, key])).toBe(
    "30000000\n",
  );
});

test("on etcd, Rust's etcd-client gets all events of a burst that it reads late", async () => {
  const program = await rust();
  await using etcd = await startEtcd();
  expect(await outputOf([program, etcd.address])).toBe("20000\n");
});

test("on kvraft, Rust's etcd-client gets all events of a burst that it reads late", async () => {
  const program = await rust();
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  expect(await outputOf([program, cluster.etcdAddress(0)])).toBe("20000\n");
});
