/** The default and highest value of each setting `connections`. With it, file descriptors and memory decide. */
export const unlimitedConnections = 1_000_000;
/** The lowest allowed `http.connections`. It leaves room for a request, an event stream and a health check at once. */
export const httpConnectionsMin = 8;
