import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { tablesConformance } from "../env/tables-conformance.ts";

tablesConformance("the tables in memory that other tests use", () => {
  const disk = new MemoryDisk();
  disk.createFolder("data");
  return { tables: new MemoryTables(disk), disk, path: "data/000001.run" };
});
