import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { s3AccessOf } from "../../../src/env/shelf/s3-access.ts";

const HOME = mkdtempSync(`${tmpdir()}/kvraft-home-`);
afterAll(() => rmSync(HOME, { recursive: true }));
mkdirSync(`${HOME}/.aws`);
writeFileSync(
  `${HOME}/.aws/credentials`,
  "[default]\r\n# aws_session_token = old\r\naws_access_key_id=a\r\naws_secret_access_key = b/+=\r\n" +
    "[other]\naws_access_key_id = c\naws_secret_access_key = d\naws_session_token = e\n",
);
writeFileSync(
  `${HOME}/.aws/config`,
  "[default]\nregion = one\n[profile other]\nendpoint_url = http://127.0.0.1:1\n",
);

test("a profile gives credentials, region and endpoint", () => {
  expect(s3AccessOf({}, { HOME })).toEqual({ accessKeyId: "a", secretAccessKey: "b/+=", region: "one" });
  expect(s3AccessOf({}, { HOME, AWS_PROFILE: "other" })).toEqual({
    accessKeyId: "c",
    secretAccessKey: "d",
    sessionToken: "e",
    endpoint: "http://127.0.0.1:1",
  });
});

test("settings come before variables, and variables before files, whose token they do not take", () => {
  const variables = { HOME, AWS_PROFILE: "other", AWS_ACCESS_KEY_ID: "x", AWS_SECRET_ACCESS_KEY: "y" };
  expect(
    s3AccessOf(
      { region: "given" },
      { ...variables, AWS_REGION: "r", AWS_ENDPOINT_URL: "http://127.0.0.1:2" },
    ),
  ).toEqual({
    accessKeyId: "x",
    secretAccessKey: "y",
    region: "given",
    endpoint: "http://127.0.0.1:2",
  });
});

test("missing credentials and a wrong endpoint are named", () => {
  expect(() => s3AccessOf({}, { HOME, AWS_PROFILE: "none" })).toThrow("the section [none] of");
  expect(() => s3AccessOf({}, { HOME, AWS_ENDPOINT_URL: "127.0.0.1:1" })).toThrow("as the endpoint");
});
