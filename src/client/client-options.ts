import type { Clock } from "../env/clock.ts";
import type { Dialer } from "../env/net.ts";

export interface KVClientOptions {
  /**
   * The time limit of a call, in ms. Each call can override it. Default: the `timeout` of the configuration file. If
   * there is none, 5000.
   */
  readonly timeoutMs?: number;
  /**
   * The id of the cluster, 16 hexadecimal digits. The client uses no other cluster. Default: the `clusterId` of
   * the configuration file. If there is none, the cluster of the first server that answers.
   */
  readonly clusterId?: string;
  /** The clock and the network. Tests and simulations replace them. Default: the real ones. */
  readonly env?: ClientEnv;
}

export interface ClientEnv {
  readonly clock: Clock;
  readonly net: Dialer;
  /** Returns a unique string on each call. Session names and lease ids are made from it. Default: `nanoid`. */
  readonly newName?: () => string;
}
