/** A token is valid for this many ms. A longer life would save logins, but would keep a stolen token useful for longer. */
export const tokenLifeMs = 3_600_000;
/**
 * The leader replaces the key that signs login tokens after this many ms. Tokens signed with the previous key stay valid.
 */
export const signingKeyLifeMs = 24 * tokenLifeMs;
/** The maximum number of passwords queued for hashing: one for each user. */
export const hashesMax = 4096;
/** An IP address counts as guessing after this many wrong passwords, until it has sent none for `delayMsMax`. */
export const addressFailuresMax = 8;
/** The maximum number of passwords that a guessing IP address may queue, so that it cannot fill the queue. */
export const addressHashesMax = 16;
/**
 * While the server checks the password of a login, further logins with the same user name and IP address wait for that
 * check. Once this many logins wait in total, at most `addressHashesMax` may wait for each check.
 */
export const followingLoginsMax = 16_384;
/**
 * The number of consecutive wrong passwords that are allowed without a delay, because people make typing mistakes. After
 * more wrong passwords, the next login must wait.
 */
export const freeFailures = 2;
/** After too many wrong passwords, logins are blocked for this many ms. Each further wrong password doubles the time. */
export const delayMsMin = 250;
/**
 * The longest time for which logins are blocked after wrong passwords, in ms. With this delay, one IP address can try about
 * 3,000 passwords a day for each user on each node.
 */
export const delayMsMax = 30_000;
/** The count of failed logins for a user and IP address is reset after this many ms without a failure. */
export const failureMemoryMs = 900_000;
/** Failed logins are tracked for at most this many (user, IP address) pairs. A pair takes up to 1,200 bytes. */
export const failurePairsMax = 10_000;
/** For each such pair, this many wrong passwords are remembered, so that repeating one of them counts only once. */
export const wrongPasswordsMax = 8;
/**
 * The audit log records at most this many refused or anonymous requests per second, and only counts the rest. This keeps an
 * attacker from filling the disk quickly.
 */
export const auditedRefusalsMax = 50;
/** The size of the audit log's write buffer, in characters. While it is full, new records are dropped and counted. */
export const auditBacklogMax = 4 * 1024 * 1024;
/**
 * With authentication enabled, a client is disconnected after this many ms without a valid login, so that anonymous clients
 * cannot use up all connections.
 */
export const loginMsMax = 10_000;
