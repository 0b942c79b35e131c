import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-dev-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const main = join(import.meta.dir, "../../../src/main.ts");

/** Starts `kvraft dev` from source, with one server. */
function startDev(dataDir: string) {
  return Bun.spawn([process.execPath, main, "dev", "--nodes", "1", "--data-dir", dataDir], {
    stdin: "pipe",
    stdout: "pipe",
    stderr: "pipe",
  });
}

async function readUntil(stream: ReadableStream<Uint8Array>, text: string): Promise<void> {
  let seen = "";
  for await (const chunk of stream) {
    seen += Buffer.from(chunk).toString();
    if (seen.includes(text)) return;
  }
  throw new Error(`wanted ${JSON.stringify(text)}, found ${JSON.stringify(seen)}`);
}

/** Waits at most two seconds until the server has ended, so that its data directory can be locked. */
async function hasEnded(dataDir: string): Promise<boolean> {
  for (let round = 0; round < 200; round++) {
    const lock = new BunDisk().lock(`${dataDir}/server1/LOCK`);
    lock?.release();
    if (lock !== undefined) return true;
    await Bun.sleep(10);
  }
  return false;
}

describe("dev", () => {
  test("runs the commands from a pipe, stops its servers, and keeps the data for the next run", async () => {
    const dataDir = join(directory, "kept");
    const first = startDev(dataDir);
    first.stdin.write("put a 1\nget a\n");
    first.stdin.end();
    expect([await first.exited, await first.stdout.text()]).toEqual([0, "1\n"]);
    expect(await hasEnded(dataDir)).toBe(true);
    expect(readdirSync(dataDir)).toContain("server1.txt");
    const second = startDev(dataDir);
    second.stdin.write("get a\nget\nget a\n");
    second.stdin.end();
    expect([await second.exited, await second.stdout.text()]).toEqual([2, "1\n"]);
  });

  test("a full disk or a crash leaves the configurations whole, and the cluster starts again", async () => {
    const dataDir = join(directory, "full");
    const run = async (limit: string, line: string) => {
      const command = `ulimit -f ${limit}; exec "$0" "$1" dev --nodes 1 --data-dir "$2"`;
      const child = Bun.spawn(["sh", "-c", command, process.execPath, main, dataDir], {
        stdin: Buffer.from(line),
        stdout: "pipe",
        stderr: "ignore",
      });
      return [await child.exited, await child.stdout.text()];
    };
    expect(await run("unlimited", "put a 1\n")).toEqual([0, ""]);
    expect(await run("0", "get a\n")).toEqual([2, ""]);
    expect(await run("unlimited", "get a\n")).toEqual([0, "1\n"]);
  });

  for (const [signal, status] of [
    ["SIGKILL", 137],
    ["SIGTERM", 143],
  ] as const)
    test(`leaves no server behind after ${signal}, and runs once in a directory`, async () => {
      const dataDir = join(directory, signal);
      const dev = startDev(dataDir);
      await readUntil(dev.stderr, "Leader:");
      const other = startDev(dataDir);
      expect(await other.exited).toBe(2);
      expect(await other.stderr.text()).toContain("another kvraft dev runs there");
      dev.kill(signal);
      expect(await dev.exited).toBe(status);
      expect(await hasEnded(dataDir)).toBe(true);
    });
});
