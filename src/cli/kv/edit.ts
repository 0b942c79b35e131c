import type { KeyRecord } from "../../client/remaining-time.ts";
import { compare } from "../../client/writes/comparisons.ts";
import { operations } from "../../client/writes/operations.ts";
import { type Bytes, emptyBytes, equalBytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { shellWord } from "../../lib/text.ts";
import { defineCommand, usageError } from "../args.ts";
import type { Call, Client, Context, Encoding } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellProblem } from "../output/messages.ts";
import { decodeArgument, decodeContent, encodeText, printDone } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { isYes } from "./delete.ts";
import { EditedFile } from "./editor.ts";

/** How often `edit` tries to store the value. Another client may keep rewriting the old value, to renew its TTL. */
const storeAttemptsMax = 5;
/** An editor that exits within this many ms has probably not waited for the user. */
const editMsMin = 500;

export const editCommand = defineCommand({
  name: "edit",
  foreignNames: ["vi", "vim", "nano", "modify"],
  summary: "Change a value in your editor",
  usage: "<key>",
  argumentsMin: 1,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [{ name: "yes", summary: "store also an emptied value, or JSON that has become invalid" }],
  details: [
    "Opens the value in $VISUAL, $EDITOR or vi, and stores what you save. The key keeps its lease and its TTL. A",
    "missing key is created. The line break that editors add at the end is left out, unless the value had one. A value that",
    "is not text needs --hex or --base64.",
    "",
    "It asks before it stores an emptied value or broken JSON. After any failure, it names a file that has your text.",
    "",
    "Exit status:",
    "  0  the value is stored, or you have not changed it",
    "  1  somebody changed the key meanwhile, the editor failed, or the answer was no; nothing was stored",
  ].join("\n"),
  examples: ["kvraft edit app/settings.json", "EDITOR='code --wait' kvraft edit greeting"],
  run: async (context, call): Promise<number> => {
    const key = decodeArgument(call.positionals[0]!, call.settings.encoding, "key");
    const editor = context.environment.VISUAL || context.environment.EDITOR;
    if (!editor && !context.stdin.isTerminal)
      throw usageError("edit needs a terminal, or a command in VISUAL or EDITOR", editCommand);
    return withClient(context, call.settings, async (client) => {
      const record = await client.getRecord(key);
      const shown = contentOf(record?.value ?? emptyBytes, call.settings.encoding);
      const file = new EditedFile(fileNameOf(key, shown), shown);
      let isDone = false;
      try {
        const result = await editAndStore(context, call, client, {
          key,
          record,
          file,
          editor: editor || "vi",
        });
        isDone = result === undefined;
        if (result !== undefined) tellProblem(context, result.code, `not stored: ${result.reason}`);
        return isDone ? exitStatus.done : exitStatus.negative;
      } finally {
        if (isDone || hasContent(file, shown)) file.remove();
        else context.stderr.write(`kvraft: your text is kept in ${shellWord(file.path)}\n`);
      }
    });
  },
});

interface Editing {
  readonly key: Bytes;
  readonly record: KeyRecord | undefined;
  readonly file: EditedFile;
  readonly editor: string;
}

/** Returns why nothing was stored, or undefined if all is well. */
async function editAndStore(
  context: Context,
  { flags, settings }: Call<"yes">,
  client: Client,
  { key, record, file, editor }: Editing,
): Promise<{ readonly code: string; readonly reason: string } | undefined> {
  const old = record?.value ?? emptyBytes;
  for (;;) {
    const startMs = performance.now();
    const status = await file.edit(editor, context.stdin.isTerminal);
    const saved = file.read();
    if (status !== 0 || saved === undefined) {
      const what = status === 0 ? "has removed the file" : `ended with status ${status}`;
      return { code: "EditorFailed", reason: `the editor ${JSON.stringify(editor)} ${what}` };
    }
    const value =
      settings.encoding === "bytes"
        ? withoutAdditions(saved, old)
        : decodeContent(saved, settings.encoding, "file");
    if (equalBytes(value, old)) {
      if (performance.now() - startMs < editMsMin)
        context.stderr.write(
          "kvraft: the editor ended at once; one with a window must wait, as in EDITOR='code --wait'\n",
        );
      printDone(context, settings, "not changed", { ok: true, changed: false });
      return undefined;
    }
    const warning = flags.has("yes") ? undefined : warningOf(old, value);
    if (warning !== undefined) {
      const question = `${warning}. Store it anyway, or edit again? [y/e/N] `;
      const answer = context.stdin.isTerminal ? await context.ask(question) : "";
      if (/^e(dit)?$/i.test(answer.trim())) continue;
      if (!isYes(answer)) return { code: "NotConfirmed", reason: `${warning}; --yes stores it` };
    }
    const revision = await store(client, key, value, record);
    if (revision === undefined)
      return {
        code: "ConditionFalse",
        reason: "somebody has changed or deleted the key meanwhile; edit it again",
      };
    printDone(context, settings, "OK", { ok: true, changed: true, revision });
    return undefined;
  }
}

/** Returns undefined if the key does not have the value of `record` any more. */
async function store(
  client: Client,
  key: Bytes,
  value: Bytes,
  record: KeyRecord | undefined,
): Promise<number | undefined> {
  let seen = record;
  for (let attempt = 0; attempt < storeAttemptsMax; attempt++) {
    const { lease, expires, modified = 0 } = seen ?? {};
    const lifetime = {
      ...(lease !== undefined && { lease: "keep" }),
      ...(expires !== undefined && { ttlMs: "keep" as const }),
    };
    const { isTrue, revision } = await client
      .transaction()
      .if(compare.modifiedOf(key).is(modified))
      .then(operations.put(key, value, lifetime));
    if (isTrue) return revision;
    seen = await client.getRecord(key);
    if (seen === undefined || record === undefined || !equalBytes(seen.value, record.value)) break;
  }
  return undefined;
}

function contentOf(value: Bytes, encoding: Encoding): Bytes {
  if (encoding !== "bytes") return toUtf8(`${encodeText(value, encoding)}\n`);
  if (fromUtf8Strict(value) !== undefined && !value.includes(0)) return value;
  throw new KvraftError(
    "INVALID_ARGUMENT",
    "Cannot edit the value: it is not text; give --hex or --base64, also for the key",
  );
}

/** Returns the name of the temporary file. Only the key's extension is used, which selects the editor's highlighting. */
function fileNameOf(key: Bytes, value: Bytes): string {
  const ending = /\.[a-z]{1,10}$/i.exec(fromUtf8(key))?.[0];
  return `value${isDocument(value) ? ".json" : (ending ?? ".txt")}`;
}

/** Removes a byte order mark and a final line break, unless the old value had them. */
function withoutAdditions(saved: Bytes, old: Bytes): Bytes {
  const hasMark = (bytes: Bytes): boolean => bytes.subarray(0, 3).toHex() === "efbbbf";
  const value = hasMark(saved) && !hasMark(old) ? saved.subarray(3) : saved;
  if (value.at(-1) !== 0x0a || old.at(-1) === 0x0a) return value;
  return value.subarray(0, value.at(-2) === 0x0d && old.at(-1) !== 0x0d ? -2 : -1);
}

/** Whether the edited file holds exactly `content`. Also true if the file is gone, because no edit can be lost then. */
function hasContent(file: EditedFile, content: Bytes): boolean {
  try {
    return equalBytes(file.read() ?? content, content);
  } catch {
    return false;
  }
}

/** In git and kubectl, an emptied file means "cancel". */
function warningOf(old: Bytes, value: Bytes): string | undefined {
  if (value.length === 0) return "the file is empty";
  return isDocument(old) && !isJson(value) ? "the JSON is not valid any more" : undefined;
}

/** Whether the value is a JSON object or array. A bare number is JSON too, but the user may well replace it with text. */
function isDocument(value: Bytes): boolean {
  return /^\s*[[{]/.test(fromUtf8(value.subarray(0, 1024))) && isJson(value);
}

function isJson(value: Bytes): boolean {
  try {
    JSON.parse(fromUtf8Strict(value) ?? "");
    return true;
  } catch {
    return false;
  }
}
