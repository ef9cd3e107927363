// What Portal says it is: clients and other members go by etcd's version numbers.

/** The format of the data directories and archives that this program writes. It also opens all earlier formats. */
export const dataFormat = 2;

/** Of the program. */
export const serverVersion = "3.7.3";
/** Of the data format and of a cluster whose members all run this program. */
export const storageVersion = "3.7.0";

/**
 * What the data of a member say they are in a cluster of `clusterVersion`: after a downgrade was asked for, what the
 * older etcd takes. There is no difference but the number; etcd before 3.6 has none.
 */
export function storageVersionIn(clusterVersion: string): string {
  return clusterVersion === "3.6.0" ? clusterVersion : storageVersion;
}
