// Goal: machines come and go with one file for all of them, and the others keep running.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { canMakeMachines } from "../stock/machines.ts";
import { secureMachines } from "./secure-machines.ts";

afterAll(cleanUp);

const patiently = "--timeout 60s";

test.skipIf(!canMakeMachines)(
  "the advice keeps me: hostname, and asks for no restart",
  async () => {
    const { db1, db2, db3, stranger: db4, servers, copy } = await secureMachines();
    await db1.run("kvraft init --servers db1,db2,db3 --yes");
    for (const server of [db2, db3, db4]) copy(db1, server, "kvraft.yml", "cluster.key");
    for (const server of servers) await server.start();
    await db1.run(`kvraft put a 1 ${patiently}`);
    const list = (line, machines) => {
      for (const machine of machines)
        machine.write(
          "kvraft.yml",
          machine.read("kvraft.yml").replace(/^servers:.*\n( .*\n)*/m, `${line}\n`),
        );
    };

    const four = "servers: [db1:5001, db2:5001, db3:5001, db4:5001]";
    list(four, [db4]);
    await db4.start("kvraft.yml --join db1:5001");
    expect(await db1.run(`kvraft member add db4:5001 ${patiently}`)).toEndWith(
      `No server needs a restart.\n  db1:5001, db2:5001, db3:5001:\n    ${four}\n`,
    );
    list(four, servers);

    const three = "servers: [db2:5001, db3:5001, db4:5001]";
    const removed = await db4.run(`kvraft member remove db1:5001 ${patiently}`);
    expect(removed).toEndWith(`No server needs a restart.\n  db2:5001, db3:5001, db4:5001:\n    ${three}\n`);
    list(three, [db2, db3, db4]);
    expect(await db2.run(`kvraft put a 2 ${patiently}`)).toBe("OK\n");

    // Each index has changed, and the file serves for the next start.
    for (const server of [db2, db3, db4]) await server.stop();
    for (const server of [db2, db3, db4]) await server.start();
    expect(await db3.run(`kvraft get a ${patiently}`)).toBe("2\n");
  },
  180_000,
);
