/** Raw system calls of Linux on x64 and arm64. */
import { dlopen, ptr } from "bun:ffi";

/** By architecture. arm64 has no `rename` and no `unlink`. */
const numbers = {
  ioctl: [16, 29],
  pwrite: [18, 68],
  connect: [42, 203],
  clone: [56, 220],
  wait4: [61, 260],
  fsync: [74, 82],
  fdatasync: [75, 83],
  rename: [82],
  link: [86],
  unlink: [87],
  fchown: [93, 55],
  ptrace: [101, 117],
  setpriority: [141, 140],
  prctl: [157, 167],
  futex: [202, 98],
  clockGettime: [228, 113],
  unlinkat: [263, 35],
  renameat: [264, 38],
  linkat: [265, 37],
  ppoll: [271, 73],
  fallocate: [285, 47],
  fcntl: [72, 25],
  seccomp: [317, 277],
  pidfdOpen: [434, 434],
  clone3: [435, 435],
  pidfdGetfd: [438, 438],
};

export const numberOf = (name) => numbers[name][process.arch === "x64" ? 0 : 1];

const { symbols } = dlopen("libc.so.6", { syscall: { args: Array(6).fill("i64"), returns: "i32" } });

/** An argument is a number, or a typed array whose address is passed. Returns -1 for an error. */
export function syscall(name, ...args) {
  const words = args.map((each) => (typeof each === "number" ? each : ptr(each)));
  return symbols.syscall(numberOf(name), ...words, ...Array(5 - args.length).fill(0));
}

export function mustCall(name, ...args) {
  const result = syscall(name, ...args);
  if (result < 0)
    throw new Error(
      `Cannot inject faults: ${name} has failed; this needs Linux 5.8, with seccomp and ptrace allowed`,
    );
  return result;
}
