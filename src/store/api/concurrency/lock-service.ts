// The Lock service: a named mutex that is held through a lease. A caller acquires the lock when all
// keys older than its own have been deleted. The key of a caller that cancels while waiting is
// deleted.

import type { LockDefinition } from "../../../wire/generated/lock.ts";
import type { Callers } from "../auth/callers.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import { CallerClient, headerOf, type LocalServer, unknownError } from "./caller-client.ts";
import { waitInQueue } from "./wait-in-queue.ts";

export function lockService(
  server: LocalServer,
  callers: Callers,
): TypedHandlers<typeof LockDefinition> {
  return {
    async lock(request, call) {
      const { contender, header } = await waitInQueue(server, callers, call, request);
      if (header === undefined) throw unknownError("mutex: session is expired");
      return { header, key: contender.key };
    },

    async unlock({ key }, call) {
      const client = new CallerClient(server, call);
      return { header: headerOf(await client.deleteRange({ key })) };
    },
  };
}
