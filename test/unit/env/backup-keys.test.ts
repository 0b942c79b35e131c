import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { newKeyFile, readKeyFile } from "../../../src/env/storage/backup-keys.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";

afterAll(cleanUp);

const [{ text, publicKey }, other] = [await newKeyFile(), await newKeyFile()];
const secret = /AGE-SECRET\S+/.exec(text)[0];

function read(content) {
  const path = `${temporaryDirectory()}/key`;
  writeFileSync(path, content);
  return readKeyFile(path).catch(({ message }) => message);
}

test.each([
  ["with CRLF and a byte order mark", `\ufeff${text.replaceAll("\n", "\r\n")}`],
  ["by PowerShell", Buffer.from(`\ufeff${text}`, "utf16le")],
  ["alone, with spaces, and without a line end", `  ${secret} `],
  ["before an older one", text + other.text],
])("a key that was saved %s is read", async (_, content) => {
  expect(await read(content)).toMatchObject({ publicKey, secretKeys: expect.arrayContaining([secret]) });
});

test.each([
  ["", "it has no key"],
  ["# nothing\n", "it has no key"],
  [`\`\`\`\n${text}\`\`\`\n`, "it begins with a code fence of Markdown"],
  [publicKey, "line 1 is a public key"],
  [secret.slice(0, -3), "the key in line 1 is incomplete or mistyped"],
  [`${secret.slice(0, 40)}\n${secret.slice(40)}`, "the key in line 1 is incomplete or mistyped"],
  [`${text}key: ${secret}`, "line 4 is no secret key of age"],
])("a wrong key file is refused without a word of its secret (%#)", async (content, problem) => {
  const message = await read(content);
  expect(message).toContain(problem);
  expect(message).not.toContain(secret.slice(20, 36));
});
