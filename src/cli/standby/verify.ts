import { clusterRoleOf } from "../../api/cluster-role.ts";
import type { Verification } from "../../client/kv-client.ts";
import { KVError } from "../../client/kv-error.ts";
import { roundedSize } from "../../lib/text.ts";
import type { Client, Command, Context, Settings } from "../context.ts";
import { exitStatus, failedOutcomeOf } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { tellWarning } from "../output/messages.ts";
import { encodeText, jsonField, jsonLine, keysText } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { quoteWord } from "../output/quoting.ts";
import { withClient } from "../with-client.ts";
import { limitOf } from "./time-limit.ts";

export const standbyVerifyCommand: Command = {
  name: "standby verify",
  summary: "Compare all records of a standby with those of its source",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "Run it on the standby. It reads all keys of both clusters at one revision, while writes go on, and names up to 1,000",
    "keys that differ: missing or extra at the standby, or with another value, revisions, lease or expiry.",
    "",
    "Exit status:",
    "  0  the clusters are equal",
    "  1  some keys differ",
    "  3  the standby does not answer",
    "  4  the cluster is no standby, has halted, or cannot read its source",
  ].join("\n"),
  examples: ["kvraft standby verify", "kvraft standby verify -o json"],
  run: (context, { settings }) =>
    withClient(context, settings, async (client) => {
      const found = await verify(context, settings, client).catch((error) => failWithHalt(client, error));
      if (found.differingCount === 0) await refuseHalted(client, found);
      context.stdout.write(verificationText(found, settings));
      if (found.differingCount === 0) return exitStatus.done;
      const halt = await haltOf(client).catch(() => undefined);
      if (halt !== undefined) tellWarning(context, halt);
      return exitStatus.negative;
    }),
};

/** Resolves with the cause and the remedy if the standby has halted. */
async function haltOf(client: Client): Promise<string | undefined> {
  const trouble = clusterRoleOf(await client.status())?.trouble;
  return trouble?.kind === "unreachable" ? undefined : trouble?.text;
}

/** Adds the halt to a refusal, because a source that has lost data only answers that it lacks the revision. */
async function failWithHalt(client: Client, error: unknown): Promise<never> {
  if (!(error instanceof KVError) || failedOutcomeOf(error) !== "refused") throw error;
  const halt = await haltOf(client).catch(() => undefined);
  const cause = halt?.split(". ")[0];
  if (cause !== undefined && !error.message.includes(cause)) error.message += `. ${halt}`;
  throw error;
}

/** A halted standby still equals its source at the revision at which it has stopped. */
async function refuseHalted(client: Client, { revision }: Verification): Promise<void> {
  const halt = await haltOf(client);
  if (halt === undefined) return;
  const text = `The keys are equal at revision ${revision}, but no later one arrives. ${halt}`;
  throw new KVError("refused", "ErrStandby", text);
}

export async function verify(context: Context, settings: Settings, client: Client): Promise<Verification> {
  const line = new ProgressLine(context.stderr);
  const onProgress = ({ keys, bytes }: Verification) =>
    line.show(() => `comparing: ${keysText(keys)}, ${roundedSize(bytes)}`);
  try {
    return await untilInterrupted(context, (signal) =>
      client.standby.verify({ ...limitOf(settings), signal, onProgress }),
    );
  } finally {
    line.clear();
  }
}

export function verificationText(found: Verification, { format, encoding }: Settings): string {
  const { revision, keys, bytes, differingCount, differing } = found;
  if (format === "json")
    return jsonLine({
      equal: differingCount === 0,
      ...found,
      differing: differing.map(({ key, difference }) => ({ ...jsonField("key", key, encoding), difference })),
    });
  const all = `${keysText(keys)} (${roundedSize(bytes)}) at revision ${revision}`;
  const lines = differing.map(
    ({ key, difference }) =>
      `${difference.padEnd(9)} ${encoding === "bytes" ? quoteWord(key) : encodeText(key, encoding)}`,
  );
  if (differingCount > differing.length) lines.push(`... and ${differingCount - differing.length} more`);
  lines.push(
    differingCount === 0 ? `equal: ${all}` : `different: ${keysText(differingCount)}; the source has ${all}`,
  );
  return `${lines.join("\n")}\n`;
}
