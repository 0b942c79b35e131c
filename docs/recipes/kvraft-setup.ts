import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export function setup(): () => void {
  const cwd = mkdtempSync(join(tmpdir(), "kvraft-"));
  const dev = (...flags: string[]) => execFileSync("kvraft", ["dev", ...flags], { cwd, encoding: "utf8" });
  process.env["KVRAFT_URL"] = dev("--detach", "--nodes", "1", "--url").trim();
  return () => {
    dev("--stop");
    rmSync(cwd, { recursive: true });
  };
}
