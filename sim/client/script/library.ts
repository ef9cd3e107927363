// The exports that scripts use, from the current sources.

export { PortalRateLimitStore } from "../../../src/adapters/express-rate-limit.ts";
export { createSessionStore } from "../../../src/adapters/express-session.ts";
export { KeyvPortal } from "../../../src/adapters/keyv.ts";
export { portalDriver } from "../../../src/adapters/unstorage.ts";
export { Client, compare, deleteKey, KeptKeys, op } from "../../../src/client/index.ts";
