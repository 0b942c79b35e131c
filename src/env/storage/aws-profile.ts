/** Reads the files `config` and `credentials` of the tools of AWS. */
import { readFileSync } from "node:fs";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { codeOf } from "../error-code.ts";

export type Variables = Readonly<Record<string, string | undefined>>;
/** A setting that is indented below `s3 =` has a name such as `s3.addressing_style`. */
type Section = ReadonlyMap<string, string>;

export interface AwsProfile {
  readonly name: string;
  readonly credentialsPath: string;
  /** The profile's sections in the files `config` and `credentials`, in order of precedence. */
  readonly sections: readonly Section[];
  get(key: string): string | undefined;
}

export function awsProfileOf(variables: Variables): AwsProfile {
  const name = variables["AWS_PROFILE"] || "default";
  const directory = `${variables["HOME"] || "/nonexistent"}/.aws`;
  const credentialsPath = variables["AWS_SHARED_CREDENTIALS_FILE"] || `${directory}/credentials`;
  const config = sectionsOf(variables["AWS_CONFIG_FILE"] || `${directory}/config`);
  const sections = [
    sectionsOf(credentialsPath).get(name),
    config.get(`profile ${name}`),
    name === "default" ? config.get(name) : undefined,
  ].filter((section) => section !== undefined);
  const own = (key: string) => sections.map((section) => section.get(key)).find(Boolean);
  const services = config.get(`services ${own("services")}`);
  return { name, credentialsPath, sections, get: (key) => services?.get(key) ?? own(key) };
}

function sectionsOf(path: string): Map<string, Section> {
  const sections = new Map<string, Map<string, string>>();
  let section = new Map<string, string>();
  let parent: { key: string; indent: string } | undefined;
  for (const line of textOf(path).split("\n")) {
    const title = /^\s*\[(.*?)\]/
      .exec(line)?.[1]
      ?.trim()
      .replace(/\s+(["']?)(.*)\1/, " $2");
    if (title !== undefined) {
      [section, parent] = [sections.get(title) ?? new Map(), undefined];
      sections.set(title, section);
    }
    const [, indent = "", name, rest = ""] = /^(\s*)(\w+)\s*=(.*)/.exec(line) ?? [];
    if (name === undefined) continue;
    // A secret may begin with the mark of a comment.
    const [key, value] = [
      name.toLowerCase(),
      rest
        .trim()
        .split(/\s[#;]/, 1)[0]!
        .trim(),
    ];
    if (parent !== undefined && indent.length <= parent.indent.length) parent = undefined;
    if (value !== "") section.set(parent === undefined ? key : `${parent.key}.${key}`, value);
    else parent ??= { key, indent };
  }
  return sections;
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    // A service often may not look into its home directory.
    if (
      ["ENOENT", "ENOTDIR"].includes(codeOf(error) ?? "") ||
      (codeOf(error) === "EACCES" && path.includes("/.aws/"))
    )
      return "";
    throw new KvraftError("CONFIG", `Cannot use S3: ${messageOf(error)}`);
  }
}
