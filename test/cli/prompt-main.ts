import { processContext } from "../../src/cli/process-context.ts";
import { runRepl } from "../../src/cli/prompt/repl.ts";
import type { BatchChange, Scan, ScanOptions } from "../../src/client/kv-client.ts";
import { KVError } from "../../src/client/kv-error.ts";
import { ScannedRecord } from "../../src/client/scanned-record.ts";
import { FakeClient } from "./world.ts";

/**
 * Runs the prompt at a real terminal with a client in memory. `get slow` takes longer than any test waits, and
 * `list endless` has no end. An import of the key `slow` takes one second.
 */
class SlowClient extends FakeClient {
  override async getBytes(key: Uint8Array) {
    if (Buffer.from(key).toString() === "slow") await Bun.sleep(60_000);
    return super.getBytes(key);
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

const status = await runRepl(processContext(), new SlowClient(), {
  configPath: undefined,
  endpoints: undefined,
  timeoutMs: undefined,
  format: "plain",
  encoding: "bytes",
});
process.stdout.write(`status ${status}\n`);
process.exit(status);
