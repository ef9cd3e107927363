// Derives the name of a downloaded file from a key.

const maxLength = 60;

/**
 * Returns the last segment of `key`, which is in the form of `keyText`, as a file name that is safe
 * on every system. The name has only letters, digits, dots, hyphens and underscores, so it cannot
 * name another directory, break a header or disguise its extension.
 */
export function fileNameOf(key: string): string {
  const segment = key.split("/").findLast((part) => part !== "") ?? "";
  const safe = segment.replace(/(?:\\x[0-9a-f]{2}|[^\p{L}\p{M}\p{N}._-])+/gu, "_");
  // The end of a long name is kept, because it has the extension.
  const name = [...safe]
    .slice(-maxLength)
    .join("")
    .replace(/^[.-]+|\.+$/g, "");
  const isWindowsDevice = /^(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)/i.test(name);
  return isWindowsDevice ? `_${name}` : name || "value";
}
