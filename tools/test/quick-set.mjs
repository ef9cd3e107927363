// The tests that `npm test` runs.
export function isQuick(path) {
  return path.startsWith("src/store/wal/") || path.startsWith("tools/source-checks");
}
