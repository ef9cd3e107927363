// The entry point `portal-kv/grpc-js`, a replacement for `@grpc/grpc-js`. That package is CommonJS,
// so ES modules may also import it as a default export. See
// docs/libraries/grpc-js.md.

export * from "./exports.ts";
export * as default from "./exports.ts";
