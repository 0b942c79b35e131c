import { expect, test } from "bun:test";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

const backupOf = (text: string, variables = {}) =>
  parseServerConfig(`me: 0\nservers: [{ip: a, port: 1}]\n${text}`, "n.yml", new GivenSettings(variables))
    .config.backup;

test("there are no backups by default, and variables can set each key", () => {
  expect(backupOf("")).toBeUndefined();
  expect(backupOf("backup: {to: /mnt/b}")).toEqual({ to: "/mnt/b", everyMs: 3_600_000, keep: 48 });
  expect(
    backupOf("", {
      KVRAFT_BACKUP_TO: "s3://bucket/a/b",
      KVRAFT_BACKUP_EVERY: "10m",
      KVRAFT_BACKUP_KEEP: "3",
      KVRAFT_BACKUP_CONTINUOUS: "5s",
      KVRAFT_BACKUP_ENDPOINT: "http://127.0.0.1:1",
      KVRAFT_BACKUP_REGION: "eu-west-1",
    }),
  ).toEqual({
    to: "s3://bucket/a/b",
    everyMs: 600_000,
    keep: 3,
    continuousMs: 5_000,
    endpoint: "http://127.0.0.1:1",
    region: "eu-west-1",
  });
});

test.each([
  ["{every: 1h}", "backup.to: found nothing"],
  ["{to: 'gs://bucket/a'}", "s3://BUCKET/PATH"],
  ["{to: 's3:/bucket'}", "s3://BUCKET/PATH"],
  ["{to: 's3://bucket/a/../b'}", "s3://BUCKET/PATH"],
  ["{to: 's3://key:secret@bucket'}", "found an address that may hold credentials"],
  [
    "{to: 's3://bucket', endpoint: 'http://key:secret@127.0.0.1'}",
    "found an address that may hold credentials",
  ],
  ["{to: 's3://bucket', endpoint: '127.0.0.1:1'}", "a URL without credentials"],
  ["{to: b, region: r}", "only with an s3:// address"],
  ["{continuous: 5s}", "backup.to: found nothing"],
  ["{to: b, continuous: true}", "a duration from 100ms to 1h"],
  ["{to: b, keep: 0}", "from 1 to"],
  ["{to: b, every: 0s}", "from 1s to"],
])("backup: %s is refused", (text, problem) => expect(() => backupOf(`backup: ${text}`)).toThrow(problem));
