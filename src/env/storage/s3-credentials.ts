import { readFileSync } from "node:fs";
import { fromUtf8 } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { AwsFailure, type AwsHttp, childOf, elementText, rootOf } from "./aws-http.ts";
import type { AwsCredentialSource, ContainerEndpoint, S3Keys, WebIdentity } from "./s3-access.ts";

const requestMsMax = 15_000;
/** Temporary keys are renewed this long before they end, which covers a request and a clock that is a little behind. */
const renewalMs = 300_000;
/** After a failed renewal, keys that are still valid are used this long, so that not every request waits for another. */
const renewalPauseMs = 30_000;

const advice = {
  "web identity": "check AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE and the trust policy of the role",
  container: "check the variables AWS_CONTAINER_* and the agent",
};

/** The keys of one source. If that source fails, no other one is tried. */
export class S3Credentials {
  readonly #source: AwsCredentialSource;
  readonly #http: AwsHttp;
  readonly #secrets = new Set<string | undefined>();
  #fetched: { keys: S3Keys; endsMs: number; renewsMs: number } | undefined;

  constructor(source: AwsCredentialSource, http: AwsHttp) {
    this.#source = source;
    this.#http = http;
  }

  async keys(): Promise<S3Keys> {
    const keys = this.#source.kind === "keys" ? this.#source : await this.#temporaryKeys(this.#source);
    this.#secrets.add(keys.sessionToken).add(keys.secretAccessKey).add(keys.accessKeyId);
    return keys;
  }

  /** Drops temporary keys. Returns false if there are none. */
  forget(): boolean {
    const hadKeys = this.#fetched !== undefined;
    this.#fetched = undefined;
    return hadKeys;
  }

  withoutSecrets(text: string): string {
    return [...this.#secrets].reduce<string>(
      (rest, secret) => (secret ? rest.replaceAll(secret, "(hidden)") : rest),
      text,
    );
  }

  async #temporaryKeys(source: WebIdentity | ContainerEndpoint): Promise<S3Keys> {
    const old = this.#fetched;
    if (old !== undefined && Date.now() < old.renewsMs) return old.keys;
    try {
      const given = await (source.kind === "container" ? this.#askAgent(source) : this.#assumeRole(source));
      const [accessKeyId, secretAccessKey] = [
        elementText(given, "AccessKeyId"),
        elementText(given, "SecretAccessKey"),
      ];
      if (!accessKeyId || !secretAccessKey) throw new Error("the answer has no keys");
      const sessionToken = elementText(given, "SessionToken") ?? elementText(given, "Token");
      const keys = { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
      const endsMs = Date.parse(elementText(given, "Expiration") ?? "") || Infinity;
      this.#fetched = { keys, endsMs, renewsMs: endsMs - renewalMs };
      return keys;
    } catch (error) {
      if (old !== undefined && Date.now() < old.endsMs) {
        old.renewsMs = Date.now() + Math.min(renewalPauseMs, (old.endsMs - Date.now()) / 2);
        return old.keys;
      }
      const { code, message, isPassing, wayOut } =
        error instanceof AwsFailure ? error : new AwsFailure("", messageOf(error));
      const parts = [`got no ${source.kind} credentials from ${new URL(source.url).origin}`, code, message];
      throw new AwsFailure("", parts.filter(Boolean).join(": "), isPassing, wayOut ?? advice[source.kind]);
    }
  }

  async #assumeRole({ url, role, sessionName, tokenFile }: WebIdentity): Promise<unknown> {
    const action = "AssumeRoleWithWebIdentity";
    const body = new URLSearchParams({
      Action: action,
      Version: "2011-06-15",
      RoleArn: role,
      RoleSessionName: sessionName,
      WebIdentityToken: this.#token(tokenFile),
    });
    const answer = await this.#http.send(url, { method: "POST", body }, requestMsMax);
    return childOf(childOf(rootOf(answer, `${action}Response`), `${action}Result`), "Credentials");
  }

  async #askAgent({ url, token, tokenFile }: ContainerEndpoint): Promise<unknown> {
    const authorization = this.#token(tokenFile, token);
    const headers = new Headers(authorization ? { authorization } : {});
    // A proxy cannot reach the agent, and must not see its token.
    const { body } = await this.#http.send(url, { headers, proxy: false }, requestMsMax);
    try {
      return JSON.parse(fromUtf8(body));
    } catch {
      // The parser's message would quote the answer.
      return undefined;
    }
  }

  /** Reads the file each time, because the kubelet replaces it. */
  #token(file: string | undefined, otherwise = ""): string {
    const token = (file ? readFileSync(file, "utf8") : otherwise).trim();
    this.#secrets.add(token);
    return token;
  }
}
