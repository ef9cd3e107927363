// Loads the built package, as users get it. This uses `require` because vitest would transform an
// imported package as source code, which is slow.
import { createRequire } from "node:module";

export const { Client, op, Portal, prefix } = createRequire(import.meta.url)("portal-kv");
