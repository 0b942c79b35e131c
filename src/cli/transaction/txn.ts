import { NewTransaction } from "../../client/writes/transaction-builder.ts";
import { KvraftError } from "../../lib/error.ts";
import { resultJson } from "../../protocols/json/transaction-result.ts";
import { endOfBlanks, eraseComments } from "../../protocols/json/value-bytes.ts";
import { isReadOnly, type Transaction } from "../../wire/transaction/transaction.ts";
import { usageError } from "../args.ts";
import type { Call, Command, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { decodedContent, inputBytesMax, readAll } from "../input.ts";
import { tellProblem } from "../output/messages.ts";
import { jsonLine } from "../output/output.ts";
import { withBriefClient, withClient } from "../with-client.ts";
import { printResults } from "./results.ts";
import { parseText } from "./text.ts";

export const txnCommand: Command = {
  name: "txn",
  foreignNames: ["transaction", "multi", "exec", "begin", "atomic", "batch", "tx"],
  summary: "Read and change several keys in one step, if conditions are true",
  usage: "[file]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [],
  details: [
    "Reads a transaction from a file, or from stdin. Either all of its changes are made, or none. Its lines:",
    "",
    "  if value KEY = TEXT        a condition; also with !=, < or >",
    "  if number KEY > N          the value as a whole number of 64 bits; other text fails the transaction",
    "  if bytes KEY > TEXT        the order of bytes, in which 5 is greater than 10; if value refuses < or > with a number",
    "  if keys --prefix P < N     the number of keys in a range",
    "  if modified KEY = N        also created (both are revisions), and version or count (the key's number of versions)",
    "  if lease KEY = ID          0 stands for no lease",
    "  if exists KEY, if missing KEY",
    "  then                       the operations below run if all conditions are true",
    "  else                       the operations below run otherwise",
    "  get KEY, put KEY VALUE, delete KEY, delete --prefix P, delete --all",
    "  put --ttl DURATION --lease ID KEY VALUE, expire KEY DURATION, persist KEY",
    "  increment KEY [BY]         with --min, --max and --ttl; a sum beyond a bound fails the transaction",
    "  list [PREFIX]              with the flags --start, --end, --limit, --keys and --count of kvraft list",
    "  txn ... end                a transaction inside of this one, with conditions of its own",
    "",
    "Quotes are those of the REPL. In a condition, --prefix P in place of KEY means every key that begins with P. All",
    "conditions look at the data before the transaction. For a missing key, number, created, modified and version are 0,",
    "and if value and if bytes are false, also with !=. Lines that begin with # are skipped. In the REPL, type txn, then",
    "the lines, then end.",
    "",
    "Each operation prints what the command with its name prints, and get also prints the key. A program can give the",
    "transaction as JSON, and get the result with -o json. docs/command-line.md describes both.",
    "",
    "Exit status:",
    "  0  the conditions are true, and the changes are made",
    "  1  a condition is false, and the operations of else were carried out; or an operation failed and nothing was changed",
    "  2  the transaction has a mistake; stderr names the line, and nothing was sent",
    "  5  the outcome is unknown, or the results are lost; stderr names the branch and the revision if they are known",
  ].join("\n"),
  examples: [
    "kvraft txn transfer.txt",
    "printf 'if missing lock\\nput lock alice\\n' | kvraft txn",
    `echo '{"then":[{"type":"increment","key":"visits"}]}' | kvraft txn -o json`,
  ],
  run: async (context, call) => {
    const transaction = await readTransaction(context, call);
    const open = deletesRange(transaction) ? withClient : withBriefClient;
    return open(context, call.settings, async (client) => {
      const done = await NewTransaction.run(client.transaction(), transaction);
      if (call.settings.format === "json")
        context.stdout.write(jsonLine(resultJson(transaction, done, call.settings.encoding)));
      else await printResults(context, call.settings, transaction, done);
      if (done.isTrue) return exitStatus.done;
      tellProblem(context, "ConditionFalse", "a condition is false");
      // A script that writes in both branches expects either of them, so it must not stop here.
      const isExpected = context.prompt?.isForPeople === false && !isReadOnly({ ...transaction, ifTrue: [] });
      return isExpected ? exitStatus.done : exitStatus.negative;
    });
  },
};

function deletesRange({ ifTrue, ifFalse }: Transaction): boolean {
  return [...ifTrue, ...ifFalse].some((operation) =>
    operation.type === "transaction"
      ? deletesRange(operation.transaction)
      : operation.type === "delete-range" || operation.type === "clear",
  );
}

async function readTransaction(context: Context, { positionals, settings }: Call): Promise<Transaction> {
  const path = positionals[0] === "-" ? undefined : positionals[0];
  if (path === undefined && !context.stdin.hasContent)
    throw usageError("txn needs a transaction: on stdin, or in a file", txnCommand);
  const content =
    path === undefined
      ? await readAll(context.stdin, "transaction")
      : await context.readFile(path, inputBytesMax);
  if (content === undefined)
    throw new KvraftError("NOT_FOUND", `Cannot read ${JSON.stringify(path)}: there is no such file`);
  const text = await decodedContent(content);
  if (text[endOfBlanks(text, 0)] !== 0x7b) return parseText(text, settings, path);
  eraseComments(text);
  const { parseTransaction } = await import("../../protocols/json/transaction.ts");
  return parseTransaction(text, path);
}
