/** Each client runs in a process of its own, whose driver takes a scenario's calls as lines of JSON. */
import { join } from "node:path";
import { cleanEnvironment } from "../../support/processes/binary.ts";
import { installPythonPackages } from "../../support/processes/install.ts";
import { track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

const root = join(import.meta.dir, "../../..");
/** PYTHON_CLIENT names the `src` of another Python client, such as that of an earlier release. */
export const pythonSource = process.env["PYTHON_CLIENT"] ?? join(root, "python/src");
const python = [`${await installPythonPackages("httptools==0.9.0")}/python`, "-B"];
const commands = {
  javascript: [process.execPath, join(import.meta.dir, "driver.ts")],
  "python-sync": [...python, join(root, "python/tests/contract_driver.py"), "sync"],
  "python-aio": [...python, join(root, "python/tests/contract_driver.py"), "aio"],
};

export type Form = keyof typeof commands;

/** CLIENTS=python-aio runs the scenarios on some clients only. */
export const forms = (process.env["CLIENTS"]?.split(",") ?? Object.keys(commands)) as Form[];

export interface CallError extends Error {
  readonly code: string;
  readonly outcome: string;
}

export class Driver {
  readonly form: Form;
  /** What the client has warned of, or logged as a warning. */
  readonly warnings: string[] = [];
  readonly #child;
  readonly #pending: PromiseWithResolvers<unknown>[] = [];

  constructor(form: Form) {
    this.form = form;
    const env = cleanEnvironment({ PYTHONPATH: pythonSource });
    this.#child = track(Bun.spawn(commands[form], { env, stdin: "pipe", stdout: "pipe", stderr: "inherit" }));
    void this.#read();
  }

  /** A key or a prefix that no other client of the scenario uses. */
  own(name: string): string {
    return `${this.form}/${name}`;
  }

  call<Value = number>(call: string, ...args: unknown[]): Promise<Value> {
    const answer = Promise.withResolvers<unknown>();
    void this.#child.stdin.write(`${JSON.stringify({ id: this.#pending.push(answer) - 1, call, args })}\n`);
    void this.#child.stdin.flush();
    return answer.promise as Promise<Value>;
  }

  /** Resolves with the error of a call that must fail. */
  failure(call: string, ...args: unknown[]): Promise<CallError> {
    return this.call(call, ...args).then(
      (value) => Promise.reject(new Error(`${this.form}: ${call} has returned ${JSON.stringify(value)}`)),
      (error) => error,
    );
  }

  /** Resolves with the error of a call, once that call fails. */
  laterFailure(call: string, ...args: unknown[]): Promise<CallError> {
    return until(`${call} fails`, () =>
      this.call(call, ...args).then(
        () => undefined,
        (error) => error,
      ),
    );
  }

  signal(name: "SIGSTOP" | "SIGCONT"): void {
    this.#child.kill(name);
  }

  async #read(): Promise<void> {
    let rest = "";
    for await (const text of this.#child.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      for (const { id, value, error, warning } of lines.map((line) => JSON.parse(line))) {
        if (warning !== undefined) this.warnings.push(warning);
        else if (error === undefined) this.#pending[id]!.resolve(value);
        else this.#pending[id]!.reject(Object.assign(new Error(), error));
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#child.exited;
  }
}
