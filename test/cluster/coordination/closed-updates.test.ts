import { expect, test } from "bun:test";
import { errorOf, onStage } from "./stage.ts";

const calls = Object.entries({
  update: (client, options) => client.update("key", () => "1", options),
  updateBytes: (client, options) => client.updateBytes("key", () => "1", options),
  modify: (client, options) => client.modify("key", () => "1", options),
  rename: (client, options) => client.rename("key", "other", options),
  "update of a collection": (client, options) => client.collection("").update("key", () => 1, options),
});

test.each(calls)("%s on a closed client fails with Closed, also if its signal is aborted", (_, call) =>
  onStage(async ({ client }) => {
    await client.close();
    expect((await errorOf(call(client, { signal: AbortSignal.abort() }))).code).toBe("Closed");
  })(),
);

test.each(calls)("%s behind others fails with Closed, also if it is then aborted or late", (_, call) =>
  onStage(async ({ program }) => {
    const [own, shutdown] = [await program(), new AbortController()];
    const errors = [{}, {}, { signal: shutdown.signal }, { timeoutMs: 100 }].map((options) =>
      errorOf(call(own.client, options)),
    );
    void own.client.close();
    shutdown.abort();
    own.pausedMs = 200;
    expect((await Promise.all(errors)).map(({ code }) => code)).toEqual(Array(4).fill("Closed"));
  })(),
);

test.each(calls)("%s with an aborted signal names itself, and not its read", (_, call) =>
  onStage(async ({ client }) => {
    const { message } = await errorOf(call(client, { signal: AbortSignal.abort() }));
    expect(message).toMatch(/^Cannot (update|modify|rename).*: the call was aborted/);
  })(),
);

test.each([...calls, ["put", (client, options) => client.put("key", "1", options)]])(
  "%s with a controller in place of its signal writes nothing",
  (_, call) =>
    onStage(async ({ client }) => {
      await client.put("key", "0");
      const error = await call(client, { signal: new AbortController() }).catch((error) => error);
      expect(`${error}`).toMatch(/^TypeError: .* expected an AbortSignal/);
      await client.put("later", "");
      expect(await client.get("key")).toBe("0");
    })(),
);
