/** Builds the programs in `grpc-clients`, which use etcd's clients for Java and Rust. */
import { copyFileSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { installDebianPackages, installOnce, runInstaller } from "../../support/processes/install.ts";
import { condaPrograms } from "./programs.ts";

export const source = (name) => join(import.meta.dir, "grpc-clients", name);

/** Returns the command that runs a source file with jetcd. */
export async function java(file: string) {
  const hasTools = Bun.which("mvn") !== null && Bun.which("javac") !== null;
  const tools = hasTools
    ? []
    : ["env", `PATH=${await condaPrograms("maven", "openjdk>=25")}:${process.env.PATH}`];
  const version = Bun.hash(readFileSync(source("pom.xml"))).toString(36);
  const jars = await installOnce(`jetcd-${version}`, (directory) => {
    copyFileSync(source("pom.xml"), join(directory, "pom.xml"));
    const flags = ["-q", "-B", "-f", directory, `-Dmaven.repo.local=${directory}/repository`];
    return runInstaller(
      ...tools,
      "mvn",
      ...flags,
      "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies",
    );
  });
  return [...tools, "java", "-XX:TieredStopAtLevel=1", "-cp", `${jars}/target/dependency/*`, source(file)];
}

export async function rust(name: "watcher" | "sample") {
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
    for (const each of ["watcher", "sample"])
      copyFileSync(join(target, "debug", each), join(directory, each));
    rmSync(target, { recursive: true });
  });
  return join(root, name);
}
