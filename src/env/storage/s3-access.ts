/** Decides which S3 server is asked, and where the credentials come from. Nothing here uses the network. */
import { isIp } from "../../address/address.ts";
import {
  isEndpoint,
  isRegion,
  type S3Service,
  shownAddress,
  wantedEndpoint,
  wantedRegion,
} from "../../address/s3-address.ts";
import { KvraftError } from "../../lib/error.ts";
import { type AwsProfile, awsProfileOf, type Variables } from "./aws-profile.ts";

export interface S3Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface WebIdentity {
  readonly kind: "web identity";
  readonly url: string;
  readonly tokenFile: string;
  readonly role: string;
  readonly sessionName: string;
}

export interface ContainerEndpoint {
  readonly kind: "container";
  readonly url: string;
  readonly tokenFile: string | undefined;
  readonly token: string | undefined;
}

/** Instance metadata is no source: every program on a machine would get the rights of the machine unasked. */
export type AwsCredentialSource = ({ readonly kind: "keys" } & S3Keys) | WebIdentity | ContainerEndpoint;

export interface S3Access extends S3Service {
  readonly source: AwsCredentialSource;
  readonly region: string;
  /** Whether the bucket is a part of the host name, where its name allows that. */
  readonly isVirtualHosted: boolean;
  readonly attemptsMax: number;
}

/** Completes `given` from the variables and files that the tools of AWS use. Throws a KvraftError (CONFIG). */
export function s3AccessOf(given: S3Service, variables: Variables): S3Access {
  const first = (...names: string[]) => names.map((name) => variables[name]).find(Boolean);
  const profile = awsProfileOf(variables);
  const setting = (key: string) => profile.get(`s3.${key}`) ?? profile.get(key);
  const endpoint =
    given.endpoint ??
    first("S3_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT") ??
    setting("endpoint_url");
  if (endpoint !== undefined && !isEndpoint(endpoint)) throw wrong("the endpoint", endpoint, wantedEndpoint);
  const region =
    given.region ??
    first("S3_REGION", "AWS_REGION", "AWS_DEFAULT_REGION") ??
    setting("region") ??
    regionOf(endpoint);
  if (!isRegion(region)) throw wrong("the region", region, wantedRegion);
  const style = setting("addressing_style") ?? "path";
  if (!["path", "virtual", "auto"].includes(style))
    throw wrong("addressing_style", style, "path, virtual or auto");
  const attempts = first("AWS_MAX_ATTEMPTS") ?? setting("max_attempts") ?? "7";
  if (!/^\d+$/.test(attempts)) throw wrong("AWS_MAX_ATTEMPTS or max_attempts", attempts, "a whole number");
  return {
    source: sourceOf(variables, profile, region),
    endpoint,
    region,
    ca:
      given.ca ??
      (first("AWS_CA_BUNDLE") ?? setting("ca_bundle"))?.replace(/^~(?=\/)/, () => first("HOME") ?? "~"),
    isVirtualHosted: style === "virtual" || (style === "auto" && endpoint === undefined),
    attemptsMax: Number(attempts),
  };
}

/** Returns the URL of a bucket, with a final slash. */
export function bucketUrlOf({ endpoint, region, isVirtualHosted }: S3Access, bucket: string): string {
  const { protocol, host, hostname, pathname } = new URL(endpoint ?? awsUrlOf("s3", region));
  const path = pathname.replace(/\/*$/, "/");
  // A wildcard in a certificate stands for one label.
  const label = protocol === "https:" ? /^[a-z0-9-]{1,63}$/ : /^[a-z0-9.-]{1,63}$/;
  return isVirtualHosted && label.test(bucket) && !isIp(hostname.replace(/[[\]]/g, ""))
    ? `${protocol}//${bucket}.${host}${path}`
    : `${protocol}//${host}${path}${bucket}/`;
}

function awsUrlOf(service: string, region: string): string {
  const domain = region.startsWith("cn-") ? "amazonaws.com.cn" : "amazonaws.com";
  return `https://${service}.${region === "auto" ? "us-east-1" : region}.${domain}`;
}

function regionOf(endpoint: string | undefined): string {
  const host = endpoint && new URL(endpoint).hostname;
  if (host && !/\.amazonaws\.com(\.cn)?$/.test(host)) return "auto";
  return /[.-]([a-z]{2}(?:-[a-z]+)+-\d+)\./.exec(host ?? "")?.[1] ?? "us-east-1";
}

function sourceOf(variables: Variables, profile: AwsProfile, region: string): AwsCredentialSource {
  const keys = [
    ...["S3", "AWS"].map((prefix) => keysOf((key) => variables[`${prefix}_${key}`])),
    ...profile.sections.map((section) => keysOf((key) => section.get(`aws_${key.toLowerCase()}`))),
  ].find(Boolean);
  if (keys !== undefined) return { kind: "keys", ...keys };
  // If the AWS profile asks for an unsupported source, fail instead of falling back to the role of the pod or container.
  const other = ["role_arn", "credential_process", "sso_session", "sso_start_url"].find(profile.get);
  const source = other ? undefined : (webIdentityOf(variables, profile, region) ?? containerOf(variables));
  if (source !== undefined) return source;
  throw new KvraftError(
    "CONFIG",
    `Cannot use S3: there are no credentials${other ? `, and ${other} in a profile is not supported` : ""}; set ` +
      "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them into " +
      `the section [${profile.name}] of "${profile.credentialsPath}"`,
  );
}

/** All parts come from one source, because the parts of two keys make no key. A Secret often ends with a line feed. */
function keysOf(read: (key: string) => string | undefined): S3Keys | undefined {
  const [accessKeyId, secretAccessKey, sessionToken] = [
    "ACCESS_KEY_ID",
    "SECRET_ACCESS_KEY",
    "SESSION_TOKEN",
  ].map((key) => read(key)?.trim());
  if (!accessKeyId || !secretAccessKey) return undefined;
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

function webIdentityOf(
  variables: Variables,
  profile: AwsProfile,
  bucketRegion: string,
): WebIdentity | undefined {
  const {
    AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile,
    AWS_ROLE_ARN: role,
    AWS_ROLE_SESSION_NAME: name,
  } = variables;
  if (!tokenFile) return undefined;
  if (!role) throw wrong("AWS_ROLE_ARN", "", "the role for AWS_WEB_IDENTITY_TOKEN_FILE");
  const region = variables["AWS_REGION"] || bucketRegion;
  if (!isRegion(region)) throw wrong("AWS_REGION", region, wantedRegion);
  const url =
    variables["AWS_ENDPOINT_URL_STS"] ||
    variables["AWS_ENDPOINT_URL"] ||
    (profile.get("sts.endpoint_url") ?? profile.get("endpoint_url") ?? awsUrlOf("sts", region));
  if (!isEndpoint(url)) throw wrong("the endpoint of STS", url, wantedEndpoint);
  return { kind: "web identity", url, tokenFile, role, sessionName: name || "kvraft" };
}

/** This machine, and the agents of ECS and EKS. */
const agentHost = /^(localhost|127(\.\d+){3}|\[::1\]|169\.254\.170\.23?|\[fd00:ec2::23\])$/;

function containerOf(variables: Variables): ContainerEndpoint | undefined {
  const path = variables["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"];
  if (path && !path.startsWith("/"))
    throw wrong("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", path, "a path that begins with /");
  const url = path ? `http://169.254.170.2${path}` : variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"];
  if (!url) return undefined;
  const { protocol, hostname = "" } = URL.parse(url) ?? {};
  if (protocol !== "https:" && !(protocol === "http:" && agentHost.test(hostname)))
    throw wrong(
      "AWS_CONTAINER_CREDENTIALS_FULL_URI",
      url,
      "https, or http to loopback or to the agent of ECS or EKS",
    );
  const { AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile, AWS_CONTAINER_AUTHORIZATION_TOKEN: token } =
    variables;
  return { kind: "container", url, tokenFile, token };
}

function wrong(what: string, found: string, wanted: string): KvraftError {
  return new KvraftError(
    "CONFIG",
    `Cannot use S3: found ${shownAddress(found)} as ${what}; wanted ${wanted}`,
  );
}
