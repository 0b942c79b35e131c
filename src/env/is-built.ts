/** Only the build defines this constant. */
declare const KVRAFT_VERSION: string;

/** True in the binary and in the command of the npm package. False in the library, and when kvraft runs from source. */
export const isBuilt: boolean = typeof KVRAFT_VERSION === "string";
