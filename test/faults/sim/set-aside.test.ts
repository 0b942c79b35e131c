import { expect, test } from "bun:test";
import type { Disk } from "../../../src/env/disk/disk.ts";
import { Prng } from "../../../src/env/prng.ts";
import { settleSwap, swapNodes } from "../../../src/offline/forced-swap.ts";
import { finishSettingAside, writeMark } from "../../../src/offline/set-aside.ts";
import { PowerCut, SimDisk } from "./sim-disk.ts";
import { SimProcess } from "./sim-process.ts";
import { Timeline } from "./timeline.ts";

const weather = {
  writeMsMin: 1,
  writeMsMax: 1,
  syncMsMin: 0,
  syncMsMax: 0,
  isHung: false,
  storeHangsUntilMs: 0,
  storeHeldUntilMs: 0,
  isFull: false,
  failSyncs: false,
};

function newMachine(seed) {
  const timeline = new Timeline();
  const disk = new SimDisk(timeline, new Prng(seed), weather);
  /** Runs a process, which is killed after so many operations. */
  const run = (work: (own: Disk) => void, operations = 1000): void => {
    const process = new SimProcess(timeline, { name: "n1" });
    disk.stopAt("", operations, () => process.die());
    try {
      work(disk.of(process));
    } catch (error) {
      if (!(error instanceof PowerCut)) throw error;
    }
  };
  return { disk, run };
}

function markedDirectory(seed = 1) {
  const { disk, run } = newMachine(seed);
  disk.load(new Map(["data/log/1.log", "data/set-aside/log/9.log"].map((path) => [path, Uint8Array.of(1)])));
  run((own) =>
    writeMark(own, "data", { stage: "clearing", why: "", oldId: "a", clusterId: "b", folder: "set-aside" }),
  );
  return { disk, run };
}

const finish = (own: Disk): void => void finishSettingAside(own, "data");

test("a segment whose name was not synced when the directory was set aside does not come back", () => {
  for (let seed = 1; seed <= 30; seed++) {
    const { disk, run } = markedDirectory(seed);
    run((own) => own.open("data/log/2.log", "create").close());
    run(finish);
    disk.powerCut("torn");
    expect(disk.list("data/log"), `seed ${seed}`).toEqual([]);
  }
});

test("a kill and then a power cut do not mix the files of two nodes that were set aside", () => {
  for (let killedAt = 0; killedAt < 12; killedAt++)
    for (let cutAt = 0; cutAt < 20; cutAt++) {
      const { disk, run } = markedDirectory();
      run(finish, killedAt);
      run(finish, cutAt);
      disk.powerCut("lost");
      run(finish);
      expect(disk.list("data/set-aside/log"), `killed at ${killedAt}, cut at ${cutAt}`).toEqual(["1.log"]);
    }
});

test("after a kill and then a power cut at any steps of a force, the directory has one whole node, and the old files", () => {
  const filesOf = (directory, byte) =>
    ["identity", "log/1.log", "store/1.run"].map((name) => [`${directory}/${name}`, byte]);
  const [before, after] = [
    filesOf("data", 1),
    [...filesOf("data/before-force-id", 1), ...filesOf("data", 2)],
  ];
  const settle = (own: Disk): void => settleSwap(own, "data");
  for (const fate of ["lost", "torn"])
    for (let killedAt = 0; killedAt < 34; killedAt++)
      for (let cutAt = 0; cutAt < 28; cutAt++) {
        const { disk, run } = newMachine(100 * killedAt + cutAt);
        const files = [...before, ...filesOf("data/force-new", 2)];
        disk.load(new Map(files.map(([path, byte]) => [path, Uint8Array.of(byte)])));
        run((own) => swapNodes(own, "data", "id"), killedAt);
        run(settle, cutAt);
        disk.powerCut(fate);
        run(settle);
        const found = [...disk.files()]
          .filter(([path]) => !path.endsWith(".new"))
          .map(([path, [byte]]) => [path, byte]);
        expect(found.sort(), `killed at ${killedAt}, ${fate} at ${cutAt}`).toBeOneOf([before, after]);
      }
});
