// The code of the member's threads, for a member inside a user's bundle, where the package's files
// are missing. The library's build fills in this table (see tools/build/bundles.mjs).

/** Maps a thread's name to a self-contained ES module. */
export const threadSources: Readonly<Record<string, string>> = {};
