import { expect, test } from "bun:test";
import type { Disk } from "../../../src/env/disk/disk.ts";
import { Prng } from "../../../src/env/prng.ts";
import { finishSettingAside, writeMark } from "../../../src/replica/folder/set-aside.ts";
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

function markedFolder(seed = 1) {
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
  disk.load(new Map(["data/log/1.log", "data/set-aside/log/9.log"].map((path) => [path, Uint8Array.of(1)])));
  run((own) =>
    writeMark(own, "data", { stage: "clearing", why: "", oldId: "a", clusterId: "b", folder: "set-aside" }),
  );
  return { disk, run };
}

const finish = (own: Disk): void => void finishSettingAside(own, "data");

test("a segment whose name was not synced when the folder was set aside does not come back", () => {
  for (let seed = 1; seed <= 30; seed++) {
    const { disk, run } = markedFolder(seed);
    run((own) => own.open("data/log/2.log", "create").close());
    run(finish);
    disk.powerCut("torn");
    expect(disk.list("data/log"), `seed ${seed}`).toEqual([]);
  }
});

test("a kill and then a power cut do not mix the files of two nodes that were set aside", () => {
  for (let killedAt = 0; killedAt < 12; killedAt++)
    for (let cutAt = 0; cutAt < 20; cutAt++) {
      const { disk, run } = markedFolder();
      run(finish, killedAt);
      run(finish, cutAt);
      disk.powerCut("lost");
      run(finish);
      expect(disk.list("data/set-aside/log"), `killed at ${killedAt}, cut at ${cutAt}`).toEqual(["1.log"]);
    }
});
