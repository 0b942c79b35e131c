import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { dependencies, version } from "../../../package.json";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { root, run } from "./run.ts";

export const clientTarball = join(root, `dist/kvraft-client-${version}.tgz`);

/** The project of a user, outside of the repository, that has installed the packed package. It needs no network. */
export class Project {
  readonly directory = join(temporaryDirectory(), "my project");
  tarball = "";
  #programCount = 0;

  /** Installs both packages. */
  async install(): Promise<void> {
    const flags = this.#create();
    const name = await run(["npm", "pack", "--pack-destination", this.directory, ...flags], root);
    this.tarball = join(this.directory, name.trim());
    const needed = Object.keys(dependencies).map((each) => join(root, "node_modules", each));
    await this.run("npm", "install", ...flags, "--omit=optional", this.tarball, clientTarball, ...needed);
  }

  async installClient(): Promise<void> {
    await this.run("npm", "install", ...this.#create(), clientTarball);
  }

  /** Returns the flags of npm. */
  #create(): string[] {
    mkdirSync(this.directory);
    this.write("package.json", '{"type": "module"}');
    return ["--offline", "--ignore-scripts", "--no-audit", "--cache", join(this.directory, ".npm")];
  }

  /** Makes development dependencies of kvraft available to the project. */
  link(...names: string[]): void {
    this.linkFrom(join(root, "node_modules"), ...names);
  }

  linkFrom(modules: string, ...names: string[]): void {
    for (const name of names) {
      const path = join(this.directory, "node_modules", name);
      mkdirSync(dirname(path), { recursive: true });
      symlinkSync(join(modules, name), path);
    }
  }

  write(name: string, text: string): string {
    writeFileSync(join(this.directory, name), text);
    return name;
  }

  /** Copies a file of `programs` into the project as JavaScript, which imports the installed packages. */
  async program(name: string): Promise<string> {
    const { outputs } = await Bun.build({
      entrypoints: [join(import.meta.dir, "programs", `${name}.ts`)],
      target: "node",
      external: ["kvraft", "kvraft/*", "tape"],
    });
    const text = await outputs[0]!.text();
    if (/^\/\/ src\//m.test(text))
      throw new Error(`${name} contains the sources instead of importing the package`);
    // Each call has its own file, because another test may be running the same program.
    return this.write(`${name}-${++this.#programCount}.js`, text);
  }

  run(...command: string[]): Promise<string> {
    return run(command, this.directory);
  }
}
