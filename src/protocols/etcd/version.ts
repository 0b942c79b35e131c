/** The version of etcd whose API this port serves. Clients choose features by it, so it is not kvraft's own version. */
export const apiVersion = "3.7.0";
export const clusterVersion = "3.7.0";

/** Returns the answer to `/version`. */
export function versionFieldsOf(build: { readonly version: string }): Record<string, string> {
  return {
    etcdserver: apiVersion,
    etcdcluster: clusterVersion,
    storage: clusterVersion,
    kvraft: build.version,
  };
}
