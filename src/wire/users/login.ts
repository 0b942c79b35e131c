/** A user who has proved their identity. A request without a login is anonymous. */
export interface Login {
  /** The user's numeric id. It is never reused, not even for a later user with the same name. */
  readonly principal: number;
  /**
   * The user's password version at the time of the login. A password change increments it, which invalidates older logins.
   */
  readonly userGeneration: number;
  /** Set for a login by certificate or by the cluster key. Its client logs in again after a rotation. */
  readonly isWithoutPassword?: true;
  /** Only for a login by token: when the login ends, in ms on the cluster's wall clock. */
  readonly expiresMs?: number | undefined;
  /** With `expiresMs`: when the key was made that has signed the token. The login ends with that key. */
  readonly keyMadeAtMs?: number | undefined;
  /** Only for a login by token: the id of the cluster's last reset, or "". The next reset ends the login. */
  readonly lastReset?: string | undefined;
}

/**
 * The login that the servers use for their own requests. Its user id (`principal`) is reserved. The id is the largest int32,
 * because JavaScript compares numbers above that more slowly.
 */
export const clusterLogin: Login = { principal: 0x7fff_ffff, userGeneration: 0 };
