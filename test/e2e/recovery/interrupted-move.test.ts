// Goal: a directory of 0.7.0 is moved whole, wherever the move is interrupted. Method: a real directory, and a disk that stops
// at its n-th change. As a power cut may, it then takes back the first rename that was not synced.
import { afterAll, expect, test } from "bun:test";
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { prepareDirectory } from "../../../src/server/start/data-directory.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { releases } from "../release-data.ts";

afterAll(cleanUp);

function prepare(dataDir, env = realEnv()) {
  const etcd = { listen: "127.0.0.1:2", importDataDir: true };
  const yaml = JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port: 1 }], dataDir, etcd });
  return prepareDirectory(env, parseServerConfig(yaml, "c.yml").config, () => {});
}

function contentOf(directory) {
  const paths = [...new Bun.Glob("**").scanSync(directory)].sort();
  return paths.map((path) => [path, Bun.hash(readFileSync(`${directory}/${path}`))]);
}

function stoppingEnv(changes, cutsPower) {
  const env = realEnv();
  let [left, unsynced] = [changes, []];
  for (const name of ["createFolder", "rename", "remove", "removeFolder", "syncFolder"]) {
    const real = env.disk[name].bind(env.disk);
    env.disk[name] = (...paths) => {
      if (left-- === 0 && cutsPower && unsynced.length > 0) renameSync(...unsynced[0].toReversed());
      if (left < 0) throw new KvraftError("IO_ERROR", "interrupted");
      if (name === "syncFolder") unsynced = unsynced.filter(([, to]) => dirname(to) !== paths[0]);
      else real(...paths);
      if (name === "rename") unsynced.push(paths);
    };
  }
  return env;
}

test.each([false, true])(
  "the next start finishes a move, and member is never a silent, partial copy (power cut: %p)",
  async (cutsPower) => {
    let changes = 0;
    for (let isWhole = false; !isWhole; changes++) {
      const [data, copy] = [temporaryDirectory(), temporaryDirectory()];
      for (const to of [data, `${data}/set-aside`])
        cpSync(`${releases}/0.7.0/folder`, to, { recursive: true });
      const wanted = contentOf(data);
      for (const name of ["member", "audit.log"]) writeFileSync(`${data}/${name}`, "text");
      isWhole = await prepare(data, stoppingEnv(changes, cutsPower)).then(
        () => true,
        (error) => expect(error.message).toBe("interrupted"),
      );
      if (existsSync(`${data}/member`)) {
        cpSync(`${data}/member`, `${copy}/member`, { recursive: true });
        expect(await prepare(copy).then(contentOf, ({ code }) => code), `${changes}`).toBeOneOf([
          wanted,
          "FORMAT",
        ]);
      }
      expect(contentOf(await prepare(data)), `${changes}`).toEqual(wanted);
      expect(readdirSync(data).sort()).toEqual(["audit.log", "member"]);
    }
    expect(changes).toBeGreaterThan(50);
  },
);
