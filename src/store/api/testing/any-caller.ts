// A `CallerSource` for tests that behaves as if authentication were disabled.

import type { CallerSource } from "../auth/callers.ts";

export const anyCaller: CallerSource = {
  of: () => undefined,
  requireUser: () => undefined,
  requireRoot: () => undefined,
  stream: () => ({ requireUser: () => undefined }),
};
