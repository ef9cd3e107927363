// How much of the store one worker may take: each instance's order holds the whole specification, and whoever plans keeps
// all of them. One that is larger would end the planning for everybody.

const maxSpecBytes = 512 * 1024;
const maxOrdersBytes = 64 * 1024 * 1024;

/** What is too much, as a sentence with what to do; undefined when it is not. `bytes`: of the worker's record. */
export function describeExcess(bytes: number, count: number): string | undefined {
  const hint = "keep long texts in files, or in keys that `secrets` or `configuration` name";
  if (bytes > maxSpecBytes) return `it has ${bytes} bytes, ${maxSpecBytes} are allowed: ${hint}`;
  if (bytes * count <= maxOrdersBytes) return undefined;
  return `${count} instances with ${bytes} bytes each are more than the ${maxOrdersBytes} that are allowed: ${hint}`;
}
