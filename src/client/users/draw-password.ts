import { customAlphabet } from "nanoid";

/** Returns a password of 142 random bits, which needs no escaping in a URL or a shell. */
export const drawPassword: () => string = customAlphabet(
  "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz",
  24,
);
