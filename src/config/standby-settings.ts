import type { Address } from "../lib/address.ts";
import type { SourceKind } from "../lib/standby-status.ts";
import type { ClientTlsConfig } from "./config.ts";

/** The cluster that a standby follows, and how it logs in there. */
export interface StandbySettings {
  /** The setting `standby.of`, as messages show it. */
  readonly of: string;
  readonly kind: SourceKind;
  readonly servers: readonly Address[];
  /** Present if the source is reached with TLS. */
  readonly tls?: ClientTlsConfig | undefined;
  readonly user?: string | undefined;
  readonly passwordFile?: string | undefined;
  /** Whether writes of etcd's API go to the source. */
  readonly forward?: boolean | undefined;
}
