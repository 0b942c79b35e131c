import { assert } from "../../../src/lib/assert.ts";
import { readIdentity } from "../../../src/replica/datadir/identity.ts";
import { dataDir, type SimMachine } from "./sim-machine.ts";

/** Checks, by the identities on the disks, that one list gives one cluster, and that each node has one machine. */
export class FormationChecker {
  readonly #machines: readonly SimMachine[];
  readonly #owners = new Map<string, SimMachine>();
  #clusterId: string | undefined;

  constructor(machines: readonly SimMachine[]) {
    this.#machines = machines;
  }

  /** Called when a node starts on the machine. */
  born(machine: SimMachine): void {
    const { clusterId, nodeId, members } = identityOf(machine);
    if (this.#clusterId === undefined) {
      const holders = this.#machines.map(identityOf).filter((each) => each?.clusterId === clusterId);
      for (const voter of members.incoming)
        assert(
          holders.some((each) => each.nodeId === voter),
          `a cluster is formed, and its voter ${voter} does not hold it`,
        );
      assert(
        members.list.length + members.reserved.length === this.#machines.length,
        "each listed server is a voter or reserved",
      );
    }
    this.#clusterId ??= clusterId;
    assert(
      clusterId === this.#clusterId,
      `one list has given two clusters: ${machine.name} is in the second`,
    );
    assert((this.#owners.get(nodeId) ?? machine) === machine, `two machines are node ${nodeId}`);
    this.#owners.set(nodeId, machine);
  }
}

function identityOf({ disk }: SimMachine) {
  return readIdentity({ read: (path) => disk.files().get(path) }, dataDir);
}
