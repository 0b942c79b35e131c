import { configBytesMax } from "../../config/config.ts";
import { runInSlices } from "../../env/in-slices.ts";
import { nodeFs } from "../../env/node-modules.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { savedText } from "../../lib/saved-text.ts";
import { plural } from "../../lib/text.ts";
import type { Diagnosed, Diagnosis, DoctorProgress } from "../../offline/examination.ts";
import type { DirectoryIdentity } from "../../replica/datadir/identity.ts";
import { defineCommand } from "../args.ts";
import type { Call, Context, Output } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";

export const doctorCommand = defineCommand({
  name: "doctor",
  summary: "Check the data directory of a stopped server",
  usage: "<data directory or config.yml>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [
    { name: "me", value: "N", summary: "with a configuration: this server's index in the list of servers" },
  ],
  details: [
    "Reads the whole directory, or the dataDir of a server's configuration: identity, Raft log and store. Changes nothing.",
    "Prints a summary. For each problem, prints the file, what was found, what was wanted, and what to do.",
    "",
    "Exit status:",
    "  0  the directory is intact",
    "  1  the directory is corrupt",
    "  2  the directory is in use, or is not a data directory",
  ].join("\n"),
  examples: ["kvraft doctor kvraft.yml", "kvraft doctor -o json data/server1"],
  run: async (context, call): Promise<number> => {
    const directory = await directoryOf(context, call);
    const diagnosis = await examine(directory, context.stderr);
    const wording = context.stdout.isTerminal ? terminalWording : pipedWording;
    context.stdout.write(
      call.settings.format === "json"
        ? diagnosisJson(diagnosis)
        : diagnosisText(directory, diagnosis, wording),
    );
    return diagnosis.ok ? exitStatus.done : exitStatus.negative;
  },
});

/** Returns the directory that the argument names, without trailing slashes, so that printed file paths contain no "//". */
async function directoryOf(context: Context, { positionals, flags }: Call<"me">): Promise<string> {
  const [argument = ""] = positionals;
  if (argument === "")
    throw new KvraftError("USAGE", 'Cannot check "": wanted the path of a data directory, like data/server1');
  const me = flags.get("me")?.toString();
  let directory = argument;
  if (mayBeConfig(argument)) {
    const { readServerConfig } = await import("./server-file.ts");
    const source = { path: argument, flags: new Map(me === undefined ? [] : [["me", me]]) };
    directory = (await readServerConfig(context, source)).dataDir;
  } else if (me !== undefined)
    throw new KvraftError(
      "USAGE",
      `Cannot check "${argument}": --me needs a configuration, and this is none`,
    );
  return directory.replace(/(?<=.)\/+$/, "");
}

/** Any other file, such as a key, and a path that cannot be read go to the check of a directory, which explains them. */
function mayBeConfig(path: string): boolean {
  try {
    const stats = nodeFs().statSync(path);
    // A pipe can be read only once.
    if (!stats.isFile()) return !stats.isDirectory();
    return stats.size <= configBytesMax && hasSettings(nodeFs().readFileSync(path));
  } catch {
    return false;
  }
}

function hasSettings(content: Bytes): boolean {
  const text = orUndefined(() => savedText(content, Error)) ?? fromUtf8(content);
  return !text.includes("\0") && /\b(servers|dataDir)["']?\s*[:=]/.test(text);
}

/** Checks a data directory for corruption. Shows a progress line if stderr is a terminal. */
async function examine(directory: string, stderr: Output): Promise<Diagnosis> {
  const { BunDisk } = await import("../../env/disk/bun-disk.ts");
  const { SqliteTables } = await import("../../env/tables/sqlite-tables.ts");
  const { examineDataDirectory } = await import("../../offline/examination.ts");
  const steps = examineDataDirectory({ disk: new BunDisk(), tables: new SqliteTables() }, directory);
  const line = new ProgressLine(stderr);
  try {
    return await runInSlices(steps, (progress) => line.show(() => progressText(progress)));
  } finally {
    line.clear();
  }
}

function progressText(progress: DoctorProgress): string {
  return `checking the ${progress.part}: ${percentOf(progress)}`;
}

/** Returns the diagnosis as JSON. `identity`, `log` or `store` is null when it could not be read. */
function diagnosisJson({ identity, log, store, ...rest }: Diagnosis): string {
  return jsonLine({ ...rest, identity: identity ?? null, log: log ?? null, store: store ?? null });
}

interface Wording {
  readonly intact: string;
  server(index: number): string;
}

const terminalWording: Wording = { intact: "intact", server: (index) => `server ${index + 1}` };
/** Scripts match the piped text, so it stays as earlier releases print it. */
const pipedWording: Wording = { intact: "whole", server: (index) => `place ${index}` };

/** Returns the diagnosis as text for people. */
function diagnosisText(directory: string, diagnosis: Diagnosis, wording: Wording): string {
  const { findings, notes, ok } = diagnosis;
  const result = ok
    ? `"${directory}" is ${wording.intact}`
    : `${plural(findings.length, "finding")} in "${directory}"; nothing was changed`;
  return [
    ...summaryOf(diagnosis, wording),
    ...notes.map((note) => `note: ${note}`),
    ...findings.map((finding) => `wrong: ${findingText(finding)}`),
    result,
    "",
  ].join("\n");
}

function summaryOf({ identity, log, store }: Diagnosis, wording: Wording): string[] {
  const lines: string[] = [];
  if (identity !== undefined) lines.push(`identity: ${identityText(identity, wording)}`);
  if (log !== undefined) {
    // Print the last term and index: operators compare them between data directories to find the most up-to-date Raft log.
    const { firstIndex, lastIndex, lastTerm, segments, bytes } = log;
    const entries =
      lastIndex < firstIndex ? `no entries after ${lastIndex}` : `entries ${firstIndex} to ${lastIndex}`;
    lines.push(`log: ${entries}, term ${lastTerm}, ${plural(segments, "segment")}, ${bytes} bytes`);
  }
  if (store !== undefined) {
    const { sequence, applied, runs, files, rows, bytes } = store;
    lines.push(
      `store: sequence ${sequence}, applied entry ${applied.index} of term ${applied.term}, ${plural(runs, "run")}, ` +
        `${plural(files, "file")}, ${plural(rows, "row")}, ${bytes} bytes`,
    );
  }
  return lines;
}

function identityText(
  { nodeId, state, clusterId, place, members }: DirectoryIdentity,
  wording: Wording,
): string {
  switch (state) {
    case "restoring":
    case "prepared":
      return `${state} from a backup for ${wording.server(place)}, and no server has started on it`;
    case "alone":
      return `node ${nodeId} in no cluster yet, ${wording.server(place)}`;
    case "joined":
      // Omit `place`: it is a position in the cluster's initial list of servers, and this node joined later.
      return `node ${nodeId} of cluster ${clusterId}, joined`;
    default:
      return `node ${nodeId} of cluster ${clusterId}, ${state}, ${wording.server(place)} of ${members.list.length}`;
  }
}

function findingText({ file, offset, block, lastBlock, key, found, wanted, advice }: Diagnosed): string {
  const places = [
    offset === undefined ? "" : ` at byte ${offset}`,
    block === undefined
      ? ""
      : lastBlock === undefined
        ? ` block ${block}`
        : ` blocks ${block} to ${lastBlock}`,
    key === undefined ? "" : ` key ${key}`,
  ];
  return `"${file}"${places.join("")}; found: ${found}; wanted: ${wanted}; ${advice}`;
}
