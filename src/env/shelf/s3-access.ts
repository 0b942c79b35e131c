import { readFileSync } from "node:fs";
import { KvraftError, messageOf } from "../../lib/error.ts";
import {
  isEndpoint,
  isRegion,
  type S3Service,
  shownAddress,
  wantedEndpoint,
  wantedRegion,
} from "../../lib/s3-address.ts";
import { codeOf } from "../error-code.ts";

export interface S3Access {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly endpoint?: string;
  readonly region?: string;
}

type Variables = Readonly<Record<string, string | undefined>>;
type Profile = ReadonlyMap<string, string>;

/**
 * Completes `given` from the variables and files that the tools of AWS use, and from Bun's variables. It asks no metadata
 * service and runs no program. Throws a KvraftError (CONFIG) if there are no credentials.
 */
export function s3AccessOf(given: S3Service, variables: Variables): S3Access {
  const first = (...names: string[]) => names.map((name) => variables[name]).find(Boolean);
  const name = first("AWS_PROFILE") ?? "default";
  const ownFile = (file: string) => `${first("HOME") ?? "/nonexistent"}/.aws/${file}`;
  const credentialsPath = first("AWS_SHARED_CREDENTIALS_FILE") ?? ownFile("credentials");
  let read: Profile | undefined;
  const profile = () =>
    (read ??= new Map([
      ...sectionOf(
        first("AWS_CONFIG_FILE") ?? ownFile("config"),
        name === "default" ? name : `profile ${name}`,
      ),
      ...sectionOf(credentialsPath, name),
    ]));
  const credentials =
    credentialsOf((key) => first(`S3_${key}`)) ??
    credentialsOf((key) => first(`AWS_${key}`)) ??
    credentialsOf((key) => profile().get(`aws_${key.toLowerCase()}`));
  if (credentials === undefined)
    throw new KvraftError(
      "CONFIG",
      "Cannot use S3: there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them into " +
        `the section [${name}] of "${credentialsPath}"`,
    );
  const endpoint =
    given.endpoint ??
    first("S3_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT") ??
    profile().get("endpoint_url");
  const region =
    given.region ?? first("S3_REGION", "AWS_REGION", "AWS_DEFAULT_REGION") ?? profile().get("region");
  if (endpoint !== undefined && !isEndpoint(endpoint)) throw wrong("endpoint", endpoint, wantedEndpoint);
  if (region !== undefined && !isRegion(region)) throw wrong("region", region, wantedRegion);
  return { ...credentials, ...(endpoint && { endpoint }), ...(region && { region }) };
}

/** All parts come from one source, because the parts of two keys make no key. */
function credentialsOf(read: (key: string) => string | undefined): S3Access | undefined {
  const [accessKeyId, secretAccessKey, sessionToken] = [
    "ACCESS_KEY_ID",
    "SECRET_ACCESS_KEY",
    "SESSION_TOKEN",
  ].map(read);
  if (!accessKeyId || !secretAccessKey) return undefined;
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

/** Reads the lines `name = value` of one section. Indented lines below `s3 =` and the like count as the section's own. */
function sectionOf(path: string, wanted: string): Profile {
  const found = new Map<string, string>();
  let section: string | undefined;
  for (const line of textOf(path).split("\n")) {
    section = /^\s*\[(.*?)\]/.exec(line)?.[1]?.trim().replace(/\s+/, " ") ?? section;
    const [, key, value] = /^\s*(\w+)\s*=\s*(\S+)/.exec(line) ?? [];
    if (section === wanted && key !== undefined) found.set(key.toLowerCase(), value!);
  }
  return found;
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    // A service often may not look into its home folder.
    if (
      ["ENOENT", "ENOTDIR"].includes(codeOf(error) ?? "") ||
      (codeOf(error) === "EACCES" && path.includes("/.aws/"))
    )
      return "";
    throw new KvraftError("CONFIG", `Cannot use S3: ${messageOf(error)}`);
  }
}

function wrong(what: string, found: string, wanted: string): KvraftError {
  return new KvraftError(
    "CONFIG",
    `Cannot use S3: found ${shownAddress(found)} as the ${what}; wanted ${wanted}`,
  );
}
