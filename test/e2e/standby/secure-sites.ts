/** Two secure sites of one server, each with a directory and a shell in which an operator types. */
import { expect } from "bun:test";
import { copyFileSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Shell } from "../page-shell.ts";

export class SecureSite {
  readonly directory = temporaryDirectory();
  readonly address = `127.0.0.1:${freePorts(1)[0]}`;
  readonly url = `kvraft://${this.address}`;
  readonly #shell: Shell;

  constructor() {
    const path = join(this.directory, ".path");
    mkdirSync(path);
    symlinkSync(binary, join(path, "kvraft"));
    this.#shell = new Shell(this.directory, path, []);
  }

  run(command: string): Promise<string> {
    return this.#shell.run(command);
  }

  /** Repeats `command` until its output matches. */
  async shows(command: string, pattern: RegExp): Promise<void> {
    let output = "";
    const matches = async () => {
      output = await this.run(command);
      return pattern.test(output);
    };
    await until(`${command} prints ${pattern}`, matches).catch(() => expect(output).toMatch(pattern));
  }

  /** Writes a configuration and a new key. */
  async configure(standby?: string): Promise<void> {
    const settings = `servers: [${this.address}]\ndataDir: data/users\nsecure: true\nclusterKey: cluster.key`;
    await this.run(`echo '${settings}' > kvraft.yml; kvraft cert key --dir .`);
    if (standby !== undefined) await this.setStandby(standby);
  }

  async setStandby(setting: string): Promise<void> {
    await this.run(`sed -i '/^standby:/d' kvraft.yml; echo '${setting}' >> kvraft.yml`);
  }

  async useKeys(setting: string): Promise<void> {
    await this.run(`sed -i 's/^clusterKey:.*/${setting}/' kvraft.yml; : > server.txt; kill -HUP $!`);
    await this.shows("cat server.txt", /reloaded the files of clusterKey/);
  }

  copyTo(other: SecureSite, name: string, newName = name): void {
    copyFileSync(join(this.directory, name), join(other.directory, newName));
  }

  async start(): Promise<void> {
    await this.run("kvraft server kvraft.yml 2> server.txt &");
  }

  async stop(): Promise<void> {
    await this.run("kill $(jobs -p); wait");
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  isHealthy(): Promise<void> {
    return this.shows("kvraft health", /^healthy/);
  }

  /** Waits until a new write of `primary` has arrived here. */
  async follows(primary: SecureSite): Promise<void> {
    const value = crypto.randomUUID();
    await primary.shows(`kvraft put probe ${value}`, /^OK/);
    await this.shows("kvraft get probe --stale", new RegExp(value));
  }

  /** Replaces `primary`, which keeps running and must fence itself. */
  async failsOver(primary: SecureSite): Promise<void> {
    await primary.run("kill -STOP $!");
    expect(await this.run("kvraft standby promote --force --yes --timeout 60s")).toContain("promoted: ");
    await primary.run("kill -CONT $!");
    await primary.shows("kvraft put probe late", /was promoted in its place/);
    await this.isHealthy();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#shell.end();
  }
}
