import type { Clock } from "../env/clock.ts";
import type { Dialer } from "../env/net.ts";

export interface KVClientOptions {
  /**
   * The time limit of a call, in ms. One call can have another limit (CallOptions). Default: the `timeout` of the
   * configuration file. If there is none, 5000.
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
  /**
   * Returns a name for a new session, which is the numbered writes of one client. It must return another name each time.
   * Default: `nanoid`.
   */
  readonly newName?: () => string;
}
