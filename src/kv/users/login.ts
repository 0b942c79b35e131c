/** A user who has proved their identity. A request without a login is anonymous. */
export interface Login {
  /** The number of the user. No other user ever gets this number, not even a later user with the same name. */
  readonly principal: number;
  /** The generation of the user at the login. A new password starts a new generation, which ends the older logins. */
  readonly userGeneration: number;
  /** Only for a login by token: when the login ends, in ms on the cluster's wall clock. */
  readonly expiresMs?: number | undefined;
}

/** The login under which the servers themselves act. No user has this number. A larger one would be slow to compare. */
export const clusterLogin: Login = { principal: 0x7fff_ffff, userGeneration: 0 };
