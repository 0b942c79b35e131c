import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { bucketUrlOf, s3AccessOf } from "../../../src/env/storage/s3-access.ts";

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

// These functions only compute strings: no address of this file is dialled.

function found(...given: Parameters<typeof s3AccessOf>) {
  const {
    source: { kind, ...keys },
    endpoint,
    region,
  } = s3AccessOf(...given);
  return { ...keys, endpoint, region };
}

function withConfig(text: string) {
  writeFileSync(`${HOME}/config`, text);
  return { HOME, AWS_CONFIG_FILE: `${HOME}/config` };
}

test("a profile gives credentials, region and endpoint", () => {
  expect(found({}, { HOME })).toEqual({ accessKeyId: "a", secretAccessKey: "b/+=", region: "one" });
  expect(found({}, { HOME, AWS_PROFILE: "other" })).toEqual({
    accessKeyId: "c",
    secretAccessKey: "d",
    sessionToken: "e",
    region: "auto",
    endpoint: "http://127.0.0.1:1",
  });
});

test("settings come before variables, and variables before files, whose token they do not take", () => {
  const variables = { HOME, AWS_PROFILE: "other", AWS_ACCESS_KEY_ID: "x", AWS_SECRET_ACCESS_KEY: "y" };
  expect(
    found({ region: "given" }, { ...variables, AWS_REGION: "r", AWS_ENDPOINT_URL: "http://127.0.0.1:2" }),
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

test("the two files of a profile do not mix their credentials", () => {
  expect(found({}, withConfig("[default]\naws_session_token = old\n"))).not.toHaveProperty("sessionToken");
});

test("only the endpoint of S3 counts, also in a section of services", () => {
  const nested = "s3 =\n  endpoint_url = http://s3.test # ours\nsqs =\n  endpoint_url = http://sqs.test\n";
  for (const head of ["[default]\n", "[profile default]\nservices = own\n[services own]\n"])
    expect(found({}, withConfig(head + nested)).endpoint).toBe("http://s3.test");
});

test.each([
  [{}, "path", "b1", "https://s3.us-east-1.amazonaws.com/b1/"],
  [{ region: "cn-north-1" }, "auto", "b1", "https://b1.s3.cn-north-1.amazonaws.com.cn/"],
  [{ region: "eu-west-1" }, "virtual", "b.1", "https://s3.eu-west-1.amazonaws.com/b.1/"],
  [{ endpoint: "https://s3.test:9/in/" }, "auto", "b1", "https://s3.test:9/in/b1/"],
  [{ endpoint: "http://[::1]:9" }, "virtual", "b1", "http://[::1]:9/b1/"],
])("%j in the style %s has the bucket %s at %s", (given, style, bucket, url) => {
  expect(
    bucketUrlOf(s3AccessOf(given, withConfig(`[default]\ns3 =\n addressing_style = ${style}`)), bucket),
  ).toBe(url);
});

test("an endpoint of AWS tells its region", () => {
  for (const host of ["s3.", "s3-", "s3.dualstack."])
    expect(found({ endpoint: `https://${host}us-gov-west-1.amazonaws.com` }, withConfig("")).region).toBe(
      "us-gov-west-1",
    );
});

const webIdentity = { AWS_WEB_IDENTITY_TOKEN_FILE: "token", AWS_ROLE_ARN: "role" };

test.each([
  [webIdentity, "https://sts.us-east-1.amazonaws.com"],
  [
    { ...webIdentity, AWS_REGION: "eu-west-1", S3_ENDPOINT: "http://s3.test" },
    "https://sts.eu-west-1.amazonaws.com",
  ],
  [{ AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: "/v2/a" }, "http://169.254.170.2/v2/a"],
  [{ AWS_CONTAINER_CREDENTIALS_FULL_URI: "http://169.254.170.23/v1" }, "http://169.254.170.23/v1"],
])("%j names %s, unless a profile has keys or a role", (variables, url) => {
  expect(s3AccessOf({}, variables).source).toMatchObject({ url });
  expect(s3AccessOf({}, { ...variables, HOME }).source.kind).toBe("keys");
  const role = { ...withConfig("[profile r]\nrole_arn = r"), AWS_PROFILE: "r" };
  expect(() => s3AccessOf({}, { ...variables, ...role })).toThrow("role_arn in a profile is not supported");
});

test.each([
  ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://agent.test/"],
  ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "agent"],
  ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "v2/a"],
  ["AWS_WEB_IDENTITY_TOKEN_FILE", "token"],
  ["AWS_MAX_ATTEMPTS", "many"],
])("%s=%s is refused", (name, value) => {
  expect(() => s3AccessOf({}, { [name]: value })).toThrow(name);
});
