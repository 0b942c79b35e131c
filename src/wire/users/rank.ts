/** The privilege level of a request's sender, from lowest to highest. A higher rank includes the lower ones. */
export type Rank = "user" | "admin" | "server";
