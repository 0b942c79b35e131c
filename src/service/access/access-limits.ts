/** A token is valid for this many ms. A stolen token is useless afterwards, and a client logs in about once an hour. */
export const tokenLifeMs = 3_600_000;
/** The leader makes a new signing key after this many ms. The key before it stays valid, for the tokens that it signed. */
export const signingKeyLifeMs = 24 * tokenLifeMs;
/** At most this many passwords wait for argon2id. One is computed at a time, so the last one waits about 3 seconds. */
export const hashesMax = 128;
/** One address may use this many of the places of `hashesMax`, so that one attacker cannot take all. */
export const addressHashesMax = 16;
/** At most this many logins wait for the check of another password of the same user from the same address. */
export const followingLoginsMax = 64;
/** This many wrong passwords in a row cause no delay, because people mistype. */
export const freeFailures = 2;
/** The first delay after wrong passwords, in ms. Each further wrong password doubles it. */
export const delayMsMin = 250;
/** The longest delay, in ms. It allows one address about 3,000 guesses a day for each user and node. */
export const delayMsMax = 30_000;
/** Wrong passwords are forgotten after this many ms without another one. */
export const failureMemoryMs = 900_000;
/** Wrong passwords are remembered for this many pairs of user and address. A pair takes up to 700 bytes. */
export const failurePairsMax = 10_000;
/** The audit log records this many refusals in a second, and counts the rest. So a stranger cannot fill the disk quickly. */
export const auditedRefusalsMax = 50;
/** At most this many characters wait for a slow audit file. Further records are only counted. */
export const auditBacklogMax = 4 * 1024 * 1024;
/** While users are on, a connection may stay this many ms without a login. Idle strangers must not use up connections. */
export const loginMsMax = 10_000;
