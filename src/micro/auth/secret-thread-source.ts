// The code of io/bcrypt/bcrypt-thread.ts as one ES module, which also works inside a user's bundle.
// The library's build fills it in (see tools/build/bundles.mjs). It is separate from
// io/thread-sources.ts, so that a bundled service does not contain the member's other threads.

export const secretThreadSource: string | undefined = undefined;
