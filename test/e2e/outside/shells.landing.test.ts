import { afterAll, expect, test } from "bun:test";
import { exportFormats } from "../../../src/cli/kv/export-formats.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { awkwardValues } from "../awkward-values.ts";

// Goal: any value stays text when a shell sources what `export --format env` has written.

const { root, environment } = await installDebianPackages("zsh", "zsh-common");
const zsh = Bun.which("zsh", { PATH: `${root}/bin:${root}/usr/bin` });
afterAll(cleanUp);

test.each([
  ["sh", ["sh"], "set | sed 's/=.*//'"],
  ["bash", ["bash"], "compgen -v"],
  ["zsh", [zsh, "-f"], "typeset +"],
])(
  "%s keeps each value, also in those of its own variables that are not refused",
  async (_, shell, listVariables) => {
    await using cluster = await Cluster.start({ nodes: 1 });
    const run = (script) =>
      Bun.spawnSync([...shell, "-c", script], { cwd: cluster.directory, env: environment }).stdout.toString();
    const puts = Object.entries(awkwardValues).map(([key, value]) => ({ type: "put", key, value }));
    await cluster.client({ timeoutMs: 30_000 }).batch(puts);
    await cluster.cli(["export", "--format", "env", "all.env"], { cwd: cluster.directory });
    const printed = run(`. ./all.env; printf '%s\\0' ${puts.map(({ key }) => `"$${key}"`).join(" ")}`);
    expect(printed.split("\0")).toEqual([...Object.values(awkwardValues), ""]);

    const { problemOf, entryOf } = exportFormats.get("env");
    const value = Buffer.from("a[$(echo 1)]+1");
    const names = run(listVariables)
      .match(/\w+$/gm)
      .filter((name) => problemOf(name, value) === undefined);
    expect(names).toContain("PATH");
    expect(
      names.filter((name) => run(`${entryOf(name, value)}\nprintf %s "$${name}"`) !== `${value}`),
    ).toEqual([]);
  },
);
