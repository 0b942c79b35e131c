import { afterAll, expect, test } from "bun:test";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installOnce, installPythonPackages, runInstaller } from "../../support/processes/install.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { condaPrograms, outputOf } from "./programs.ts";

// Goal: three other implementations of HTTP/2 work with ours. Each puts 30 MB, lists it in one answer, and waits for its events.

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
