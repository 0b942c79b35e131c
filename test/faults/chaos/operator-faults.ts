import type { Prng } from "../../../src/env/prng.ts";
import { type Fault, namesOf, type Stage } from "./fault.ts";

/** The exit status of a wrong command that the leader, or the program itself, has refused. */
const refusedStatus = 2;
/** Statuses that other faults can cause, for example when there is no leader. */
const excusedStatuses = [3, 4, 5];

/** Draws a mistake of a tired operator. No such command may change anything, and none may succeed as a repeated command. */
function drawCommand({ nodes }: Stage, prng: Prng): string[] | undefined {
  const { cluster, members } = nodes;
  const [one, other] = [prng.pick(members), prng.pick(members)];
  const unknown = "00000000deadbeef";
  const address = (index: number) => cluster.address(index);
  const commands: string[][] = [
    ["member", "replace", `${address(one)}=${address(one)}`],
    ["member", "replace", `${unknown}=${address(one)}`],
    ["member", "promote", unknown],
    ["member", "remove", unknown],
    // The command must name all members, also those that are being removed. Otherwise these would remain, and the
    // command would be valid.
    ["member", "remove", ...nodes.present.map(address)],
  ];
  // A learner can replace a voter, so that command would be valid.
  if (one !== other && !nodes.mayBeLearner(other))
    commands.push(["member", "replace", `${address(one)}=${address(other)}`]);
  return prng.pick(commands);
}

/**
 * Runs a wrong command, which must end with status 2 and change nothing. A lost member would be noticed at the end of
 * the run.
 */
const mistyped: Fault = {
  name: "mistyped member command",
  weight: 4,
  begin: async (stage, prng) => {
    const command = drawCommand(stage, prng);
    if (command === undefined) return undefined;
    const before = namesOf(stage.nodes.members);
    const { code, stdout, stderr } = await stage.nodes.cluster.cli(["--timeout", "3s", ...command]);
    // A replacement may have made the same change meanwhile. Then the command is a valid repetition.
    const isDone = code === 0 && namesOf(stage.nodes.members) !== before;
    if (code !== refusedStatus && !excusedStatuses.includes(code) && !isDone)
      throw new Error(
        `kvraft ${command.join(" ")} ended with ${code}, ${refusedStatus} was expected: ${stdout}${stderr}`,
      );
    return {
      target: `kvraft ${command.join(" ")}: ${code}; ${namesOf(stage.nodes.members)} stay`,
      holdMs: 0,
      heal: () => {},
      met: () => code === refusedStatus,
    };
  },
};

export const operatorFaults: readonly Fault[] = [mistyped];
