import { afterAll, describe, expect, test } from "bun:test";
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { historyPath, PromptHistory } from "../../../src/cli/prompt/history-file.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-prompt-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const promptMain = join(import.meta.dir, "prompt-main.ts");

/** A prompt at a pseudo-terminal. The test presses keys and reads the screen. */
class Terminal {
  #shown = "";
  #seen = 0;
  readonly #child;

  constructor(historyFile: string) {
    this.#child = Bun.spawn([process.execPath, promptMain], {
      env: { ...process.env, KVRAFT_HISTFILE: historyFile, TERM: "xterm" },
      terminal: {
        cols: 80,
        rows: 24,
        data: (_, data) => {
          this.#shown += Buffer.from(data).toString();
        },
      },
    });
  }

  press(keys: string): void {
    this.#child.terminal!.write(keys);
  }

  /** Waits until the terminal shows this text, after the text of the last call. */
  async see(text: string): Promise<void> {
    const start = performance.now();
    for (;;) {
      const at = this.#shown.indexOf(text, this.#seen);
      if (at !== -1) {
        this.#seen = at + text.length;
        return;
      }
      if (performance.now() - start > 20_000)
        throw new Error(
          `wanted ${JSON.stringify(text)}, found ${JSON.stringify(this.#shown.slice(this.#seen))}`,
        );
      await Bun.sleep(5);
    }
  }

  async ended(): Promise<number> {
    const status = await this.#child.exited;
    this.#child.terminal!.close();
    return status;
  }
}

describe("at a terminal", () => {
  test("the prompt runs commands, answers in words, completes and remembers them, and Ctrl-D leaves", async () => {
    const historyFile = join(directory, "a/b/history");
    const first = new Terminal(historyFile);
    await first.see(">> ");
    first.press("put a 'hello, world'\r");
    await first.see("\r\nOK\r\n");
    await first.see(">> ");
    first.press("get a\r");
    await first.see("\r\nhello, world\r\n");
    first.press("get b\r");
    await first.see("\r\nkey not found\r\n");
    first.press("get \ufffd\r");
    await first.see('it has bytes that are not valid UTF-8; write each byte as "\\xhh"');
    await first.see(">> ");
    first.press("del");
    await first.see("del");
    // The Tab is sent alone, because readline completes nothing inside pasted text.
    first.press("\t");
    await first.see("ete ");
    first.press("a\r");
    await first.see("\r\ndeleted\r\n");
    first.press(" put secret s\r");
    await first.see("\r\nOK\r\n");
    first.press("gte a\r");
    await first.see('kvraft: Unknown command "gte"; did you mean "get"?\r\n');
    await first.see(">> ");
    first.press("\x04");
    await first.see("status 0");
    expect(await first.ended()).toBe(0);
    expect(readFileSync(historyFile, "utf8")).toBe(
      "#kvraft-history\nput a 'hello, world'\nget a\nget b\ndelete a\ngte a\n",
    );
    expect(statSync(historyFile).mode & 0o777).toBe(0o600);
    expect(statSync(join(directory, "a/b")).mode & 0o777).toBe(0o700);

    const second = new Terminal(historyFile);
    await second.see(">> ");
    second.press("\x1b[A\x1b[A\x1b[A");
    await second.see("get b");
    second.press("\r");
    await second.see("\r\nkey not found\r\n");
    second.press("exit\r");
    expect(await second.ended()).toBe(0);
  });

  test("Ctrl-C clears the line, or ends a request and the lines behind it, but not the prompt", async () => {
    const terminal = new Terminal("");
    await terminal.see(">> ");
    terminal.press("put a wrong");
    await terminal.see("wrong");
    terminal.press("\x03");
    await terminal.see(">> ");
    terminal.press("get a\r");
    await terminal.see("\r\nkey not found\r\n");
    await terminal.see(">> ");
    terminal.press("\x03");
    await terminal.see("(exit or Ctrl-D leaves)\r\n");
    await terminal.see(">> ");
    terminal.press("put slow 1\rput a 1\r");
    await terminal.see("put a 1");
    terminal.press("\x03");
    await terminal.see("kvraft: interrupted; the command may have taken effect, or still may");
    await terminal.see(">> ");
    terminal.press("get a\rexit\r");
    await terminal.see("key not found");
    expect(await terminal.ended()).toBe(0);
  });

  test("the prompt warns when no server answers, takes values of several lines, and shortens a value of 1 MB", async () => {
    const [historyFile, large] = [join(directory, "several"), join(directory, "large")];
    const terminal = new Terminal(historyFile);
    await terminal.see("a:1 (leader) >> ");
    terminal.press("put down 'one\r");
    await terminal.see(".. ");
    terminal.press("two'\r");
    await terminal.see("kvraft: warning: no server answers\r\n  a:1: ");
    await terminal.see("(not connected) >> ");
    terminal.press(" put secret 'a\rb'\r get down\r");
    await terminal.see('"one\\ntwo"\r\n');
    expect(readFileSync(historyFile, "utf8")).toBe('#kvraft-history\nput down "one\\ntwo"\n');
    writeFileSync(large, JSON.stringify({ key: "k", value: `${"x".repeat(999_997)}end` }));
    terminal.press(`import ${large}\rget k\rlist k\rget k --full\r`);
    await terminal.see("x... (999000 more bytes; --full prints them)\r\n");
    await terminal.see("x... (999002 more bytes");
    await terminal.see("xend\r\n");
    terminal.press("exit\r");
    expect(await terminal.ended()).toBe(0);
  });

  test("Ctrl-R finds older and older lines, which Enter runs and other keys edit, and Ctrl-G gives up", async () => {
    const historyFile = join(directory, "searched");
    writeFileSync(historyFile, "#kvraft-history\nincrement n 100\nget a\nincrement n 7\nget b\n");
    const terminal = new Terminal(historyFile);
    for (const [keys, ...shown] of [
      ["\x12inc\x12\r", "(search 'inc') increment n 7", "(search 'inc') increment n 100", "\n100\r\n"],
      ["\x127x\x7f\x050\r", "(not found '7x')", "\n170\r\n"],
      ["\x12incx\r", "(not found 'incx')", "\n"],
      ["get \x12inc\x07n\r", "\n170\r\n"],
      ["exit\r"],
    ]) {
      await terminal.see(">> ");
      terminal.press(keys!);
      for (const text of shown) await terminal.see(text);
    }
    expect(await terminal.ended()).toBe(0);
  });

  test("Tab completes keys: first what they have in common, then the whole key with its quotes", async () => {
    const terminal = new Terminal("");
    await terminal.see(">> ");
    for (const key of ["user/1", "user/2", "'my key'"]) {
      terminal.press(`put ${key} of-${key}\r`);
      await terminal.see("OK\r\n");
    }
    await terminal.see(">> ");
    terminal.press("get u");
    await terminal.see("get u");
    terminal.press("\t");
    await terminal.see("ser/");
    terminal.press("\t");
    await terminal.see("user/1");
    await terminal.see("user/2");
    terminal.press("2\r");
    await terminal.see("\r\nof-user/2\r\n");
    await terminal.see(">> ");
    terminal.press("get m");
    await terminal.see("get m");
    terminal.press("\t");
    await terminal.see('"my key" ');
    terminal.press("\r");
    await terminal.see("\r\nof-my key\r\n");
    terminal.press("exit\r");
    expect(await terminal.ended()).toBe(0);
  });

  test("a transaction has a prompt of its own until its end, and Ctrl-C forgets it", async () => {
    const terminal = new Terminal("");
    await terminal.see(">> ");
    terminal.press("txn\r");
    await terminal.see(".. ");
    terminal.press("put a 1\r");
    await terminal.see(".. ");
    terminal.press("increment n 5\r");
    await terminal.see(".. ");
    terminal.press("end\r");
    await terminal.see("\r\nOK\r\n5\r\n");
    await terminal.see(">> ");
    terminal.press("txn\r");
    await terminal.see(".. ");
    terminal.press("delete a\r");
    await terminal.see(".. ");
    terminal.press("\x03");
    await terminal.see(">> ");
    terminal.press("get a\r");
    await terminal.see("\r\n1\r\n");
    terminal.press("exit\r");
    expect(await terminal.ended()).toBe(0);
  });

  test("a deletion of many keys asks first, and Ctrl-C and Ctrl-D say no", async () => {
    const terminal = new Terminal("");
    await terminal.see(">> ");
    terminal.press("put a/1 1\rput a/2 2\r");
    await terminal.see("OK\r\n");
    await terminal.see("OK\r\n");
    await terminal.see(">> ");
    terminal.press("delete --prefix a/\r");
    await terminal.see("Delete 2 keys that begin with a/? [y/N] ");
    terminal.press("\x03");
    await terminal.see("nothing was deleted");
    await terminal.see(">> ");
    terminal.press("delete --prefix a/\r");
    await terminal.see("[y/N] ");
    terminal.press("\x04");
    await terminal.see("\r\nnothing was deleted");
    await terminal.see(">> ");
    terminal.press("delete --prefix a/\r");
    await terminal.see("[y/N] ");
    terminal.press("y\r");
    await terminal.see("\r\n2\r\n");
    await terminal.see(">> ");
    terminal.press("list --count\r");
    await terminal.see("\r\n0\r\n");
    terminal.press("exit\r");
    expect(await terminal.ended()).toBe(0);
  });

  test("Ctrl-C stops a long list, and the prompt continues", async () => {
    const terminal = new Terminal("");
    await terminal.see(">> ");
    terminal.press("list endless\r");
    await terminal.see("line 1000");
    terminal.press("\x03");
    await terminal.see("\n\x1b[1G\x1b[0Ja:1 (leader) >> ");
    terminal.press("put a 1\r");
    await terminal.see("\r\nOK\r\n");
    terminal.press("exit\r");
    expect(await terminal.ended()).toBe(0);
  });

  test("Ctrl-C ends only an import or an export, and the prompt continues", async () => {
    const terminal = new Terminal("");
    const path = join(directory, "lines");
    writeFileSync(path, '{"key":"a","value":"1"}\n{"key":"slow","value":"1"}\n');
    await terminal.see(">> ");
    terminal.press(`import ${path}\r`);
    await terminal.see("the slow batch has begun");
    terminal.press("\x03");
    await terminal.see("kvraft: interrupted\r\nkvraft: continue with --from 1\r\n");
    await terminal.see(">> ");
    terminal.press(`export --start endless ${path}2\r`);
    await terminal.see("lines2\r");
    await Bun.sleep(100);
    terminal.press("\x03");
    await terminal.see("kvraft: interrupted\r\n");
    await terminal.see(">> ");
    terminal.press("put a 1\r");
    await terminal.see("\r\nOK\r\n");
    terminal.press("exit\r");
    expect(await terminal.ended()).toBe(0);
    expect(readdirSync(directory).filter((name) => name.startsWith("lines"))).toEqual(["lines"]);
  });

  test("lines that are pasted together run one after the other", async () => {
    const terminal = new Terminal("");
    await terminal.see(">> ");
    terminal.press("put a 1\rput b 2\rget a\rget b\rexit\rput c 3\r");
    await terminal.see("\r\n1\r\n");
    await terminal.see("2\r\n");
    expect(await terminal.ended()).toBe(0);
  });
});

test("when the terminal closes in the middle of a line, the line does not run, and the prompt ends with status 0", async () => {
  const [out, err] = [join(directory, "out"), join(directory, "err")];
  const child = Bun.spawn(
    ["sh", "-c", `trap '' HUP; exec "$0" "$1" > "$2" 2> "$3"`, process.execPath, promptMain, out, err],
    { env: { ...process.env, KVRAFT_HISTFILE: "", TERM: "xterm" }, terminal: { cols: 80, rows: 24 } },
  );
  const shows = async (text: string) => {
    for (let round = 0; round < 800 && !readFileSync(err, "utf8").includes(text); round++) await Bun.sleep(5);
  };
  while (!existsSync(err)) await Bun.sleep(5);
  await shows(">> ");
  child.terminal!.write("delete some");
  await shows("delete some");
  child.terminal!.close();
  expect(await child.exited).toBe(0);
  expect(readFileSync(out, "utf8")).toBe("status 0\n");
  expect(readFileSync(err, "utf8")).not.toContain("rror");
});

describe("the history", () => {
  const noWarning = (text: string) => {
    throw new Error(text);
  };

  test("is at the path that the environment names", () => {
    const homeDir = "/home/u";
    expect(historyPath({ environment: {}, homeDir })).toBe("/home/u/.local/state/kvraft/history");
    expect(historyPath({ environment: { XDG_STATE_HOME: "/s" }, homeDir })).toBe("/s/kvraft/history");
    expect(historyPath({ environment: { KVRAFT_HISTFILE: "/h", XDG_STATE_HOME: "/s" }, homeDir })).toBe("/h");
    for (const none of ["", "/dev/null"])
      expect(historyPath({ environment: { KVRAFT_HISTFILE: none }, homeDir })).toBeUndefined();
    expect(historyPath({ environment: {}, homeDir: "" })).toBeUndefined();
  });

  test("makes no directory named ~, and ignores a relative XDG_STATE_HOME", () => {
    const homeDir = "/home/u";
    for (const XDG_STATE_HOME of ["~/.local/state", "state"])
      expect(historyPath({ environment: { XDG_STATE_HOME }, homeDir })).toBe(
        "/home/u/.local/state/kvraft/history",
      );
    const told: string[] = [];
    const history = new PromptHistory("~/kvraft-test/history", (warning) => told.push(warning));
    expect(history.load()).toEqual([]);
    history.add("get a");
    const made = existsSync("~");
    rmSync("~/kvraft-test", { recursive: true, force: true });
    expect(made).toBe(false);
    expect(told).toEqual([expect.stringContaining("the shell has not expanded ~")]);
  });

  test("keeps the newest thousand lines and the mode of the file, and no line twice in a row", () => {
    const path = join(directory, "long");
    new PromptHistory(path, noWarning).add("get first");
    expect(statSync(path).mode & 0o777).toBe(0o600);
    appendFileSync(path, Array.from({ length: 1500 }, (_, index) => `get ${index}\n`).join(""));
    chmodSync(path, 0o640);
    const history = new PromptHistory(path, noWarning);
    const lines = history.load();
    expect([lines.length, lines[0], lines.at(-1)]).toEqual([1000, "get 1499", "get 500"]);
    expect(statSync(path).mode & 0o777).toBe(0o640);
    for (const line of ["get 1499", "x", "x", "", "  ", " secret", "y".repeat(5000)]) history.add(line);
    expect(readFileSync(path, "utf8").split("\n").slice(-3)).toEqual(["get 1499", "x", ""]);
  });

  test("continues on a new line when the last line of the file has no line feed", () => {
    const path = join(directory, "unfinished");
    writeFileSync(path, "#kvraft-history\nget a\nget b");
    const history = new PromptHistory(path, noWarning);
    expect(history.load()).toEqual(["get b", "get a"]);
    history.add("get c");
    expect(readFileSync(path, "utf8")).toBe("#kvraft-history\nget a\nget b\nget c\n");
  });

  test("changes no file that kvraft did not make, follows no link, and waits for no pipe", () => {
    const mine = join(directory, "mine");
    const [text, mode] = ["x\n".repeat(5000), 0o644];
    writeFileSync(mine, text, { mode });
    const link = join(directory, "link");
    const history = join(directory, "history of another");
    new PromptHistory(history, noWarning).add("get a");
    symlinkSync(history, link);
    const pipe = join(directory, "pipe");
    Bun.spawnSync(["mkfifo", pipe]);
    const empty = join(directory, "empty");
    writeFileSync(empty, "");
    const told: string[] = [];
    for (const path of [mine, link, pipe, empty, directory, "/dev/zero"]) {
      const one = new PromptHistory(path, (warning) => told.push(warning));
      expect(one.load()).toEqual([]);
      one.add("get b");
    }
    const expected = [
      "did not make",
      "symbolic link",
      "not a regular file",
      "did not make",
      "EISDIR",
      "not a regular file",
    ];
    expect(told.map((warning, at) => warning.includes(expected[at]!))).toEqual(expected.map(() => true));
    expect([readFileSync(mine, "utf8"), statSync(mine).mode & 0o777]).toEqual([text, mode]);
    expect(readFileSync(history, "utf8")).toBe("#kvraft-history\nget a\n");
    expect(statSync(empty).size).toBe(0);
  });

  test("leaves no file without its first line on a full disk, and works later", () => {
    const path = join(directory, "on a full disk");
    const program = `
      const { PromptHistory } = await import(${JSON.stringify(join(import.meta.dir, "../../../src/cli/prompt/history-file.ts"))});
      new PromptHistory(${JSON.stringify(path)}, () => process.exit(7)).add("get a");`;
    const limited = ["sh", "-c", 'ulimit -f 0; exec "$0" -e "$1"', process.execPath, program];
    expect(Bun.spawnSync(limited).exitCode).toBe(7);
    expect(existsSync(path)).toBe(false);
    const history = new PromptHistory(path, noWarning);
    history.add("get b");
    expect(readFileSync(path, "utf8")).toBe("#kvraft-history\nget b\n");
  });

  test("reports its first failure only, and the prompt continues", () => {
    const warnings: string[] = [];
    const history = new PromptHistory(join(directory, "long/below-a-file"), (text) => warnings.push(text));
    expect(history.load()).toEqual([]);
    history.add("x");
    history.add("y");
    expect(warnings.length).toBe(1);
    expect(warnings[0]).toStartWith("Cannot keep the history in ");
  });
});
