/**
 * Returns a new lease id: 2^60, plus 10 bits of the present second and 52 bits of `random`. The keys of a lock end in such
 * ids. With the time first, the tombstones of its past contenders lie together, and a scan jumps over them.
 */
export function leaseIdAt(wallMs: number, random: bigint): bigint {
  const second = BigInt(Math.floor(wallMs / 1000) & 0x3ff);
  return (1n << 60n) + (second << 52n) + BigInt.asUintN(52, random);
}
