// Goal: the HTTP API answers over HTTP/2 as over HTTP/1.1. Method: its tests run again, on the main port.
import { afterAll, beforeAll, describe } from "bun:test";
import { HttpWorld } from "./http-world.ts";

const files = [
  "access.real",
  "api",
  "idempotency",
  "locks",
  "outcomes",
  "ranges",
  "reused-numbers",
  "rollback",
  "sessions",
];
const useHttp2 = (isOn: boolean) => () => {
  HttpWorld.usesHttp2 = isOn;
};

describe.each(files)("%s over HTTP/2", async (name) => {
  beforeAll(useHttp2(true));
  afterAll(useHttp2(false));
  useHttp2(true)();
  await import(`./${name}.test.ts?http2`).finally(useHttp2(false));
});
