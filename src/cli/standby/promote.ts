import type { PromotionPlan } from "../../client/kv-client.ts";
import { KVError } from "../../client/kv-error.ts";
import type { ForcePurpose } from "../../lib/standby-status.ts";
import { roundedAge } from "../../lib/text.ts";
import { defineCommand, usageError } from "../args.ts";
import type { Call, Client, Context } from "../context.ts";
import { exitStatus, failedOutcomeOf, Interruption } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { isDeclined } from "../kv/delete.ts";
import { jsonLine, printDone } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { withClient } from "../with-client.ts";
import { doneText, planText } from "./promotion-text.ts";
import { limitOf } from "./time-limit.ts";
import { verificationText, verify } from "./verify.ts";

const progressEveryMs = 1_000;

export const standbyPromoteCommand = defineCommand({
  name: "standby promote",
  foreignNames: ["promote", "failover", "switchover"],
  summary: "Make a standby the primary",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [
    { name: "yes", summary: "do not ask" },
    { name: "force", summary: "the source is gone: lose the writes that have not arrived" },
    { name: "failover", summary: "with --force: the old primary fences itself when it reaches this cluster" },
    { name: "drill", summary: "with --force: the old primary keeps serving, and this cluster forgets it" },
    { name: "abort", summary: "end a promotion that is under way, and lift its fence" },
  ],
  details: [
    "Run it on the standby. It says what it will do, and asks. Then the standby fences its source, takes the last writes,",
    "and becomes the primary. No acknowledged write is lost. A source that is etcd is verified first.",
    "",
    "--force is refused while such a planned promotion is possible. If the source cannot be reached, --force means a",
    "failover: an old primary that has standby.of fences itself when it reaches this cluster. Until then, locks may have",
    "two holders. A drill must say --drill. If a kvraft source still runs, --force needs --failover or --drill.",
    "",
    "Before a failover:",
    '  1  Run "kvraft status" at each site but the old primary. A site that has a leader, and shows neither',
    '     "standby of" nor "fenced", has been promoted: set standby.of to it, and do not promote another.',
    "     A site that you cannot check must stay stopped.",
    '  2  Check that no other standby and no backup has newer data. "kvraft list --stale" shows the keys of a standby.',
    '  3  If the old primary still takes writes, stop its clients. Save its keys for a later "kvraft import", with',
    `     "kvraft export FILE", or with "etcdctl get '' --prefix -w json > FILE".`,
    "  4  Stop all servers of the old primary, and keep them from restarting.",
    "",
    "The command waits for a minute, or for --timeout. Once the source is fenced, the servers go on without it, also",
    "after Ctrl-C. A promotion that has not fenced it is given up when the source answers again, 10 s after the",
    "command at the earliest.",
    "",
    "Exit status:",
    "  0  the cluster is the primary now; with --abort, no promotion is under way any more",
    "  1  the answer was no, or the data differs from etcd's",
    "  4  the promotion was refused",
    "  5  it may still be under way, or the source may still be fenced; repeat the command, or use --abort",
  ].join("\n"),
  examples: [
    "kvraft standby promote",
    "kvraft standby promote --force",
    "kvraft standby promote --force --drill",
    "kvraft standby promote --abort",
  ],
  run: async (context, call): Promise<number> => {
    const { flags, settings } = call;
    if (flags.has("abort") && flags.has("force"))
      throw usageError("--abort and --force exclude each other", standbyPromoteCommand);
    if (flags.has("failover") && flags.has("drill"))
      throw usageError("--failover and --drill exclude each other", standbyPromoteCommand);
    if (purposeOf(call) !== undefined && !flags.has("force"))
      throw usageError(`--${purposeOf(call)} needs --force`, standbyPromoteCommand);
    if (!flags.has("abort") && !flags.has("yes") && !context.stdin.isTerminal)
      throw usageError("standby promote cannot ask without a terminal; add --yes", standbyPromoteCommand);
    return withClient(context, settings, (client) =>
      (flags.has("abort") ? abort : promote)(context, call, client),
    );
  },
});

function purposeOf({ flags }: Call<ForcePurpose>): ForcePurpose | undefined {
  return (["failover", "drill"] as const).find((name) => flags.has(name));
}

async function abort(context: Context, { settings }: Call, client: Client): Promise<number> {
  const aborted = await client.standby.abort(limitOf(settings));
  const text = aborted
    ? "aborted: this cluster stays a standby, and the source is not fenced by it"
    : "no promotion is under way; nothing was changed";
  printDone(context, settings, text, { aborted });
  return exitStatus.done;
}

async function promote(
  context: Context,
  call: Call<"force" | "yes" | ForcePurpose>,
  client: Client,
): Promise<number> {
  const { flags, settings } = call;
  const [isForced, isJson] = [flags.has("force"), settings.format === "json"];
  const plan = await client.standby.plan(limitOf(settings));
  if (plan.role === "primary" && plan.epoch > 0) {
    const text = "this cluster is the primary already; nothing was changed";
    printDone(context, settings, text, { promoted: false, revision: plan.revision });
    return exitStatus.done;
  }
  checkPossible(plan, isForced);
  if (isForced && plan.needsPurpose && purposeOf(call) === undefined)
    throw usageError(
      `Cannot promote the standby: a cluster still runs at ${plan.other!.address}. Add --failover if that cluster is ` +
        "to fence itself, or --drill if it is to keep serving",
      standbyPromoteCommand,
    );
  const purpose = isForced ? (purposeOf(call) ?? "failover") : undefined;
  if (!isForced && !plan.isPromoting && plan.other?.kind === "etcd") {
    const found = await verify(context, settings, client);
    if (!isJson || found.differingCount > 0) context.stdout.write(verificationText(found, settings));
    if (found.differingCount > 0) {
      context.stderr.write(
        "nothing was changed; move the standby's data directories aside to seed it again\n",
      );
      return exitStatus.negative;
    }
  }
  (isJson ? context.stderr : context.stdout).write(planText(plan, purpose));
  if (
    !flags.has("yes") &&
    (await isDeclined(context, `Promote this cluster${isForced ? " by force" : ""}? [y/N] `))
  )
    return exitStatus.negative;
  const after = await carryOut(context, call, client, plan);
  const forced = isForced && { drill: purpose === "drill", lastRevision: plan.revision, lagMs: plan.lagMs };
  context.stdout.write(
    isJson
      ? jsonLine({ promoted: true, forced: isForced, revision: after.revision, ...forced })
      : doneText(plan, after, purpose),
  );
  return exitStatus.done;
}

/** Throws if the promotion would be refused. The servers check this too, but only after the operator has confirmed it. */
function checkPossible(
  { role, obstacle, isPromoting, isOtherRunning }: PromotionPlan,
  isForced: boolean,
): void {
  const refusal = (why: string) => new KVError("refused", "ErrStandby", `Cannot promote the standby: ${why}`);
  if (role === "primary")
    throw refusal("this cluster is no standby; name the standby's servers with --endpoints");
  if (isForced && obstacle === undefined)
    throw refusal("the source answers, so no write needs to be lost; leave out --force");
  const other = role === "fenced" ? "its successor" : "the source";
  // A promotion that is under way may still end well, so the command waits for it.
  if (isForced || obstacle === undefined || isPromoting) return;
  const advisesForce = !isOtherRunning && !obstacle.includes("--force");
  throw refusal(advisesForce ? `${obstacle}. If ${other} is gone for good, add --force` : obstacle);
}

async function carryOut(
  context: Context,
  call: Call<"force" | ForcePurpose>,
  client: Client,
  { epoch }: PromotionPlan,
): Promise<PromotionPlan> {
  const [line, beganMs] = [new ProgressLine(context.stderr), performance.now()];
  const show = () => line.show(() => `promoting for ${roundedAge(performance.now() - beganMs)}`);
  using _ = setInterval(show, progressEveryMs);
  const options = { epoch, force: purposeOf(call) ?? call.flags.has("force"), ...limitOf(call.settings) };
  try {
    return await untilInterrupted(context, (signal) => client.standby.promote({ ...options, signal }));
  } catch (error) {
    const wayOn =
      "The servers may go on with the promotion, and the source may be fenced. " +
      'Repeat the command to wait for it, or run "kvraft standby promote --abort"';
    if (error instanceof Interruption) error.message += `. ${wayOn}`;
    if (!(error instanceof KVError) || failedOutcomeOf(error) === "refused") throw error;
    throw new KVError(
      "unknown",
      error.code,
      error.message.includes("--abort") ? error.message : `${error.message}. ${wayOn}`,
    );
  } finally {
    line.clear();
  }
}
