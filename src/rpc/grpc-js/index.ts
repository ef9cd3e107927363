// What programs import from "portal-kv/grpc-js" instead of "@grpc/grpc-js". That one is CommonJS, so ES modules also take
// it whole, as its default export. docs/grpc/migrate-from-grpc-js.md shows it.

export * from "./names.ts";
export * as default from "./names.ts";
