// Limits the space that one worker may take in the store. Each instance's order contains the whole
// specification, and the planner holds all orders in memory. An oversized worker could therefore
// halt planning for the whole cluster.

const maxSpecBytes = 512 * 1024;
const maxOrdersBytes = 64 * 1024 * 1024;

/**
 * Returns a description of the exceeded limit with a remedy, or undefined if the worker fits.
 * `bytes` is the size of its record.
 */
export function describeExcess(bytes: number, count: number): string | undefined {
  const hint = "keep large values in files, or in keys that `secrets` or `configuration` refer to";
  if (bytes > maxSpecBytes)
    return `it has ${bytes} bytes, but the limit is ${maxSpecBytes}; ${hint}`;
  if (bytes * count <= maxOrdersBytes) return undefined;
  return `${count} instances of ${bytes} bytes each exceed the limit of ${maxOrdersBytes} bytes; ${hint}`;
}
