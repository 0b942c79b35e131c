/** The servers of one user, as files and processes on machines with Debian's hosts file. */
import { appendFileSync, mkdirSync, openSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../../support/processes/binary.ts";
import { temporaryDirectory, track } from "../../../support/processes/processes.ts";
import { awaitExit } from "../../../support/wait.ts";
import { type Machine, makeMachines, otherMachines, profiles } from "../../stock/machines.ts";

export class Server {
  /** The lines of its configuration, by their keys. */
  readonly file = new Map<string, string>();
  readonly directory = temporaryDirectory();
  program = binary;
  #child: Bun.Subprocess | undefined;
  #startCount = 0;

  constructor(
    readonly machine: Machine,
    public address: string,
  ) {}

  get isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  /** The log of the last start. */
  get log(): string {
    return readFileSync(join(this.directory, `${this.#startCount}.log`), "utf8");
  }

  get listed(): string[] {
    return Bun.YAML.parse(this.file.get("servers"));
  }

  get dataDir(): string {
    return join(
      this.directory,
      this.file.get("dataDir") ?? `data/server${1 + Number(this.file.get("me") ?? 0)}`,
    );
  }

  /** Writes lines such as `me: 1` into the file. */
  write(...lines: string[]): void {
    for (const line of lines) this.file.set(...(/^(\w+): (.*)/.exec(line).slice(1) as [string, string]));
    writeFileSync(
      join(this.directory, "cfg.yml"),
      [...this.file].map((line) => `${line.join(": ")}\n`).join(""),
    );
  }

  start(...flags: string[]): void {
    const stderr = openSync(join(this.directory, `${++this.#startCount}.log`), "w");
    const command = [...this.launcher, this.program, "server", "cfg.yml", ...flags];
    this.#child = track(Bun.spawn(command, { stderr, env: cleanEnvironment({ KVRAFT_SECURE: "false" }) }));
  }

  async stop(signal: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<void> {
    this.#child.kill(signal);
    await awaitExit(this.#child);
  }

  moveAside(): void {
    mkdirSync(this.dataDir, { recursive: true });
    renameSync(this.dataDir, `${this.dataDir}.old${this.#startCount}-${performance.now()}`);
  }

  get launcher(): string[] {
    return [...this.machine.launcher, "env", "-C", this.directory];
  }
}

export interface Output {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class Site {
  /** The servers that the user wants to be the cluster. */
  servers: Server[] = [];
  /** Certificates, passwords and backups, which the user copies to each machine. */
  readonly shared = temporaryDirectory();
  readonly variables: Record<string, string> = {};
  /** What the user has done and read, for the message of a failure. */
  readonly diary = join(this.shared, "diary");

  private constructor(readonly machines: readonly Machine[]) {}

  static async make(): Promise<Site> {
    return new Site(await makeMachines(profiles.Debian, 3, otherMachines(3)));
  }

  note(text: string): void {
    appendFileSync(this.diary, `${new Date().toISOString().slice(11, 23)} ${text.trimEnd()}\n`);
  }

  /** Runs a command in the directory of the server `at`, with all servers as endpoints unless the words name others. */
  async kvraft(words: readonly string[], at = this.servers[0], stdin = ""): Promise<Output> {
    const endpoints = this.servers.map(({ address }) => address).join(",");
    const env = cleanEnvironment({ KVRAFT_ENDPOINTS: endpoints, ...this.variables });
    const child = track(
      Bun.spawn([...at.launcher, binary, ...words], { env, stdin: Buffer.from(stdin), stderr: "pipe" }),
    );
    const [stdout, stderr, code] = await Promise.all([
      child.stdout.text(),
      child.stderr.text(),
      child.exited,
    ]);
    this.note(`$ kvraft ${words.join(" ")} (${code}) ${stderr || stdout.slice(0, 400)}`);
    return { code, stdout, stderr };
  }

  /** Like `kvraft`, but the command must succeed. */
  async must(...call: Parameters<Site["kvraft"]>): Promise<Output> {
    const output = await this.kvraft(...call);
    if (output.code !== 0)
      throw new Error(`kvraft ${call[0].join(" ")} ends with ${output.code}: ${output.stderr}`);
    return output;
  }
}
