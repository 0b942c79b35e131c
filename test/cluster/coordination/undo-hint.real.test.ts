import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World as Shell } from "../../unit/cli/world.ts";
import { onStage } from "./stage.ts";

/** Runs a command line at a terminal. `prepare` gets the command's client, and a function that presses Ctrl-C. */
async function interrupted({ world }, line, prepare) {
  const [shell, own] = [new Shell(), world.client()];
  const signals = [];
  shell.stderr.isTerminal = true;
  shell.input = [toUtf8("a=1")];
  shell.openClient = async () => own;
  shell.endBySignal = (status) => signals.push(status);
  prepare(own, () => shell.interrupt?.(130));
  return { ...(await shell.run(...line.split(" "))), signals };
}

const hintOf = async (client, since) => {
  const revisions = await Array.fromAsync(client.changes({ since, maxKeys: 0 }), ({ revision }) => revision);
  const err = `to take this back: kvraft undo ${revisions.reverse().join(" ")} --prefix app/\n`;
  return { status: 130, signals: [130], err: expect.stringContaining(err) };
};

test(
  "Ctrl-C stops the deletion of a range after the running step, and shows its undo",
  onStage(async (stage) => {
    const { client } = stage;
    const puts = Array.from({ length: 5000 }, (_, at) => ({ type: "put", key: `${at}`, value: "1" }));
    for (let directory = 0; directory < 5; directory++)
      await client.namespace(`app/${directory}/`).batch(puts);
    const since = await client.put("other", "1");
    const result = await interrupted(stage, "delete --prefix app/ --yes", (own, press) => {
      const deleteRange = own.deleteRange.bind(own);
      own.deleteRange = (range, { onRevision }) =>
        deleteRange(range, {
          onRevision: (revision) => {
            onRevision(revision);
            press();
          },
        });
    });
    expect(result).toMatchObject(await hintOf(client, since));
    expect(await client.count({ prefix: "app/" })).toBeGreaterThan(0);
  }),
);

test(
  "Ctrl-C during the write of a sync waits for the answer, and shows its undo",
  onStage(async (stage) => {
    const since = await stage.client.put("app/old", "1");
    const result = await interrupted(stage, "import - --prefix app/ --sync", (own, press) => {
      const transaction = own.transaction.bind(own);
      own.transaction = () => {
        press();
        return transaction();
      };
    });
    expect(result).toMatchObject(await hintOf(stage.client, since));
  }),
);
