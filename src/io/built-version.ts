// The package's version for the library, which may run inside a user's bundle, where package.json is
// missing or belongs to another program. The library's build fills it in (see tools/build/bundles.mjs).

export const builtVersion: string = "";
