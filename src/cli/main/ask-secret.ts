import { createInterface } from "node:readline";
import { PassThrough } from "node:stream";
import { exitStatus, Interruption } from "../exit-status.ts";

/**
 * Prints a question to stderr, and reads a line from the terminal without showing it. Returns "" after Ctrl-D, and rejects
 * with an Interruption after Ctrl-C.
 */
export async function askSecret(question: string): Promise<string> {
  const { stdin, stderr } = process;
  const wasRaw = stdin.isRaw;
  // Detach the other stdin listeners. Otherwise `repl` would echo the secret and save it in its history.
  const others = stdin.listeners("data") as ((chunk: Buffer) => void)[];
  for (const listener of others) stdin.off("data", listener);
  const input = new PassThrough();
  const pass = (chunk: Buffer) => void input.write(chunk);
  const editor = createInterface({ input, terminal: true, historySize: 0 });
  const close = () => editor.close();
  stdin.setRawMode(true);
  stdin.on("data", pass).on("end", close).resume();
  stderr.write(question);
  try {
    return await new Promise<string>((resolve, reject) => {
      editor.on("line", resolve);
      editor.on("close", () => resolve(""));
      editor.on("SIGINT", () => reject(new Interruption(exitStatus.interrupted)));
      // Ignore Ctrl-Z. If it suspended this process, the shell would turn the terminal's echo on and expose the secret.
      editor.on("SIGTSTP", () => {});
    });
  } finally {
    close();
    stdin.off("data", pass).off("end", close).setRawMode(wasRaw);
    for (const listener of others) stdin.on("data", listener);
    if (!wasRaw) stdin.pause();
    stderr.write("\n");
  }
}
