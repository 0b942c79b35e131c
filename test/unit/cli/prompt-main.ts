import { groups } from "../../../src/cli/main/commands.ts";
import { processContext } from "../../../src/cli/main/process-context.ts";
import { streamOutput } from "../../../src/cli/main/process-output.ts";
import { runRepl } from "../../../src/cli/prompt/repl.ts";
import type { BatchChange, Scan, ScanOptions } from "../../../src/client/kv-client.ts";
import { KVError } from "../../../src/client/kv-error.ts";
import { ScannedRecord } from "../../../src/client/reads/scanned-record.ts";
import { anyTarget, FakeClient } from "./world.ts";

/**
 * Runs the prompt at a real terminal with a client in memory. `put slow` waits until the client closes, and
 * `list endless` has no end. An import of the key `slow` takes one second. While the key `down` exists, no
 * server answers a request for its status.
 */
class SlowClient extends FakeClient {
  #closed = () => {};

  override async put(key: Uint8Array, value: Uint8Array) {
    if (Buffer.from(key).toString() !== "slow") return super.put(key, value);
    await new Promise<void>((resume) => {
      this.#closed = resume;
    });
    throw new KVError("unknown", "Closed", "the client was closed");
  }

  override async close() {
    this.#closed();
  }

  override async status() {
    return [{ address: "a:1", reachable: (await this.getBytes("down")) === undefined, role: "leader" }];
  }

  override async batch(given: Iterable<BatchChange>) {
    const changes = [...given];
    if (changes.some(({ key }) => Buffer.from(key as Uint8Array).toString() === "slow")) {
      process.stdout.write("the slow batch has begun\n");
      await Bun.sleep(1000);
      throw new KVError("not-done", "Deadline", "late");
    }
    return super.batch(changes);
  }

  override scan(options: ScanOptions = {}) {
    const isEndless = Buffer.from((options.start ?? "") as Uint8Array).toString() === "endless";
    return isEndless ? (endless() as unknown as Scan<ScannedRecord>) : super.scan(options);
  }
}

async function* endless(): AsyncGenerator<ScannedRecord> {
  for (let line = 0; ; line++) {
    const key = new Uint8Array(Buffer.from(`line ${line}`));
    yield new ScannedRecord(key, key, 1, 1, 1);
    if (line % 1000 === 0) await Bun.sleep(1);
  }
}

const status = await runRepl(
  { ...processContext(), stdout: streamOutput(1, () => {}), stderr: streamOutput(2, () => {}) },
  new SlowClient(),
  anyTarget,
  {
    configPath: undefined,
    endpoints: undefined,
    timeoutMs: undefined,
    format: "plain",
    encoding: "bytes",
  },
  groups,
);
process.stdout.write(`status ${status}\n`);
process.exit(status);
