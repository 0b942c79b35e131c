// Goal: a user may bring the list of servers up to date at any time, and is told when and how.
import { afterAll, expect, test } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { cleanUp } from "../../support/processes/processes.ts";
import { shellOn } from "../stock/machine-shell.ts";
import { canMakeMachines, makeMachines, profiles } from "../stock/machines.ts";

afterAll(cleanUp);

const all = "servers: [localhost:5001, localhost:5002, localhost:5003]";

/** `serve N LINES FLAG...` starts a server with the file `N.yml`, and `refusal LINES` prints why one does not start. */
async function openShell() {
  const [machine] = await makeMachines(profiles.Debian, 1);
  const shell = shellOn(machine);
  await shell.run(`serve() { printf "$2" > $1.yml; kvraft server $1.yml "\${@:3}" 2> $1.log & pids[$1]=$!; }
    stop() { kill \${pids[$1]}; wait \${pids[$1]}; }
    refusal() { printf "$1" > r.yml; timeout 60 kvraft server r.yml; echo "status $?"; }`);
  return { shell, directory: machine.directory };
}

test.skipIf(!canMakeMachines)(
  "the survivor of a shrink may list only itself, and a copy of it may not",
  async () => {
    const { shell, directory } = await openShell();
    await shell.run(
      `for n in 1 2 3; do serve $n "${all}\\nme: $((n - 1))"; done; kvraft health --wait 60s; kvraft put kept yes`,
    );
    expect(await shell.run("kvraft member remove localhost:5001 localhost:5003")).toEndWith(
      "  localhost:5002:\n    servers: [localhost:5002]\n    me: 0\n    dataDir: data/server2\n",
    );
    await shell.run("stop 2; stop 1; stop 3");
    expect(await shell.run("refusal 'servers: [localhost:5002]'")).toMatch(
      /another node's, .*"dataDir: data\/server2"/,
    );
    await shell.run("mv data/server1 removed");
    expect(await shell.run("refusal 'servers: [localhost:5002]'")).toMatch(
      /"data\/server2" holds the member at localhost:5002.*set "dataDir: data\/server2".*\nstatus 2\n$/,
    );
    cpSync(join(directory, "data/server2"), join(directory, "copy"), { recursive: true });
    expect(await shell.run("refusal 'servers: [localhost:5009]\\ndataDir: copy'")).toMatch(
      /belongs to the member at localhost:5002.*\nstatus 2\n$/,
    );
    await shell.run("serve 2 'servers: [localhost:5002]\\ndataDir: data/server2'");
    expect(await shell.run("kvraft -e localhost:5002 get kept --timeout 60s")).toBe("yes\n");
    expect(await shell.run("stop 2; kvraft doctor data/server2 > /dev/null; echo $?")).toBe("0\n");
    // The index is stored, so the member may move now.
    await shell.run("serve 2 'servers: [localhost:5008]\\ndataDir: data/server2'");
    expect(
      await shell.run("kvraft -e localhost:5008 get kept --timeout 60s; grep -c 'uses the members' 2.log"),
    ).toBe("yes\n0\n");
  },
);

test.skipIf(!canMakeMachines)(
  "a longer list adds no member, and member add prints the lines and waits at an old address",
  async () => {
    const { shell } = await openShell();
    await shell.run("serve 1 'servers: [localhost:5001]\\nhistory: {age: 7d}'; kvraft health --wait 60s");
    expect(await shell.run(`refusal '${all}\\nme: 1'`)).toContain(
      "--join localhost:5001, and run kvraft member add localhost:5002",
    );
    const joins = (name) =>
      `serve 2 'servers: [localhost:5002]\\ndataDir: data/${name}' --join localhost:5001`;
    const lines = (me, name) =>
      `    servers: [localhost:5001, localhost:5002]\n    me: ${me}\n    dataDir: data/${name}\n`;
    expect(await shell.run(`${joins("two")}; kvraft member add localhost:5002`)).toEndWith(
      `  localhost:5001:\n${lines(0, "server1")}  localhost:5002:\n${lines(1, "two")}    history: {age: 7d}\n`,
    );
    await shell.run("kvraft member remove localhost:5002; stop 2");
    const added = await shell.run(
      `kvraft member add localhost:5002 & adding=$!; sleep 1; ${joins("again")}; wait $adding`,
    );
    expect(added).toContain("localhost:5002 is a voter now");
  },
);

test.skipIf(!canMakeMachines)(
  "--force-new-cluster takes the last member at any index and address",
  async () => {
    const { shell } = await openShell();
    await shell.run(
      `for n in 1 2 3; do serve $n "${all}\\nme: $((n - 1))"; done; kvraft health --wait 60s; kvraft put kept yes
    kvraft member remove localhost:5001 localhost:5003; stop 2; stop 1; stop 3`,
    );
    for (const flag of ["--force-new-cluster", ""]) {
      await shell.run(`serve 2 'servers: [localhost:5009]\\ndataDir: data/server2' ${flag}`);
      expect(await shell.run("kvraft -e localhost:5009 get kept --timeout 60s; stop 2")).toBe("yes\n");
    }
  },
);

test.skipIf(!canMakeMachines)("--check-config warns of rejoin with a list of one", async () => {
  const { shell } = await openShell();
  expect(
    await shell.run(
      "printf 'servers: [localhost]\\nrejoin: true' > c.yml; kvraft server --check-config c.yml",
    ),
  ).toMatch(/^kvraft: warning: With rejoin, .* list at least three servers\nOK\n$/);
});
