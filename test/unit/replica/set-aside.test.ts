import { expect, test } from "bun:test";
import { replaceFile } from "../../../src/env/disk/replace-file.ts";
import { Prng } from "../../../src/env/prng.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { deleteSpareDirectories, finishSettingAside, writeMark } from "../../../src/offline/set-aside.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";

const own = ["identity", "boots", "log/1.log", "log/2.log", "store/MANIFEST", "store/1.run"];
const mark = { stage: "clearing", why: "damage", oldId: "a", clusterId: "b", folder: "set-aside" };

function markedDisk(isSpare = false) {
  const disk = new CrashDisk();
  for (const name of [...own, "cluster.key", "set-aside/store/9.run", "set-aside/identity"]) {
    const at = `data/${name}`.lastIndexOf("/");
    replaceFile(disk, `data/${name}`.slice(0, at), `data/${name}`.slice(at + 1), toUtf8(name));
  }
  writeMark(disk, "data", { ...mark, isSpare });
  return disk;
}

const contentOf = (disk) =>
  [...disk.snapshot().keys()]
    .filter((path) => !/rejoin|spare/.test(path))
    .map((path) => `${path}: ${fromUtf8(disk.read(path))}`)
    .sort();

for (const fate of ["lost", "torn", "kept"])
  test(`after a power cut at any step (${fate}), the next start moves each file once and no other`, () => {
    const right = [
      "data/cluster.key: cluster.key",
      ...own.map((name) => `data/set-aside/${name}: ${name}`),
    ].sort();
    for (let steps = 0, wasCut = true; wasCut; steps++) {
      const disk = markedDisk();
      disk.powerCutAt = disk.operations + steps;
      try {
        finishSettingAside(disk, "data");
      } catch (error) {
        if (!disk.wasCut) throw error;
      }
      ({ wasCut } = disk);
      const next = disk.crash(fate, new Prng(steps));
      expect(finishSettingAside(next, "data").stage).toBe("empty");
      expect(contentOf(next), `after ${steps} steps`).toEqual(right);
    }
  });

test("a full disk deletes only files that all other voters have", () => {
  for (const isSpare of [false, true]) {
    const disk = markedDisk(isSpare);
    finishSettingAside(disk, "data");
    expect(deleteSpareDirectories(disk, "data")).toEqual(isSpare ? ["data/set-aside"] : []);
    expect(contentOf(disk).length).toBe(isSpare ? 1 : 1 + own.length);
  }
});
