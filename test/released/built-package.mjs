// Loads the built package, as users get it. This uses `require` because vitest would transform an
// imported package as source code, which is slow.
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);

export const { Client, op, Portal, prefix } = require("portal-kv");
export const { PortalRateLimitStore } = require("portal-kv/express-rate-limit");
export const { createSessionStore } = require("portal-kv/express-session");
export const { KeyvPortal } = require("portal-kv/keyv");
export const { portalDriver } = require("portal-kv/unstorage");
