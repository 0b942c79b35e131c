/** The default and highest value of each setting `connections`. With it, file descriptors and memory decide. */
export const unlimitedConnections = 1_000_000;
