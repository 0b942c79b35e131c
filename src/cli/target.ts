import type { Address } from "../address/address.ts";
import type { LoginOptions } from "../client/client-options.ts";
import type { ClientUrl } from "../client/client-url.ts";
import type { ClientTlsConfig, ServerConfig } from "../config/config.ts";
import type { DialCredentials } from "../rpc/dial-credentials.ts";

/** The cluster that a command acts on. A command resolves it once (resolve-target.ts), and passes this value on. */
export interface Target {
  readonly servers: readonly Address[];
  /** Where the servers were configured, for messages: `--endpoints`, `KVRAFT_ENDPOINTS`, a file, or `the default`. */
  readonly source: string;
  readonly timeoutMs: number;
  /** The id of the cluster that the servers must belong to. Undefined when the configuration gives no id. */
  readonly clusterId?: string | undefined;
  /** The TLS settings for connecting to the servers. Undefined if TLS is off. */
  readonly tls?: ClientTlsConfig | undefined;
  /** The content of KVRAFT_URL, if that is used. */
  readonly url?: ClientUrl | undefined;
  /** Present if the command connects with the key of a secure server, in place of `tls`. */
  readonly keyHolder?: KeyHolder | undefined;
  /** The user and the password. Only the first call asks for the password, or reads it. */
  readonly login: () => Promise<LoginOptions>;
  /** Throws a KvraftError (USAGE) if a password would be sent without the TLS that the user counts on. */
  readonly checkTlsForPassword?: () => Promise<void>;
  /** The setting `backup.keyFile` of a server's configuration. Throws a KvraftError (USAGE) if that is another user's. */
  readonly backupKeyFile?: (() => string | undefined) | undefined;
}

export interface KeyHolder {
  readonly credentials: DialCredentials;
  /** Returns the CAs that the keys give, as PEM text. */
  readonly exportCa: () => string;
  /** The setting `tls`, whose certificate other clients see in place of the derived one. */
  readonly ownTls: ServerConfig["tls"];
}

export const defaultSource = "the default";
