// The version numbers that Portal reports. They follow etcd's, because clients and other members
// choose their behaviour by them.

/**
 * The format of the data directories and archives that this program writes. It also opens all
 * earlier formats.
 */
export const dataFormat = 2;

/** The etcd version that the server reports. */
export const serverVersion = "3.7.3";
/**
 * The etcd storage version that Portal reports. It is also the cluster version when all members run
 * this program.
 */
export const storageVersion = "3.7.0";

/**
 * Returns the storage version that a member reports in a cluster of `clusterVersion`. After a
 * downgrade to 3.6 has been requested, it reports that version, although the data is the same. etcd
 * has no storage version before 3.6.
 */
export function storageVersionIn(clusterVersion: string): string {
  return clusterVersion === "3.6.0" ? clusterVersion : storageVersion;
}
