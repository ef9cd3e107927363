// The Lock service: a named mutex that is held through a lease. A caller acquires the lock when all
// keys older than its own have been deleted. The key of a caller that cancels while waiting is
// deleted.

import type { LockDefinition } from "../../../wire/generated/lock.ts";
import type { Callers } from "../auth/callers.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import { CallerClient, headerOf, type LocalServer, unknownError } from "./caller-client.ts";
import { waitInQueue } from "./wait-in-queue.ts";

type Handlers = TypedHandlers<typeof LockDefinition>;

export class LockService implements Handlers {
  readonly #server: LocalServer;
  readonly #callers: Callers;

  constructor(server: LocalServer, callers: Callers) {
    this.#server = server;
    this.#callers = callers;
  }

  readonly lock: Handlers["lock"] = async (request, call) => {
    const { contender, header } = await waitInQueue(this.#server, this.#callers, call, request);
    if (header === undefined) throw unknownError("mutex: session is expired");
    return { header, key: contender.key };
  };

  readonly unlock: Handlers["unlock"] = async ({ key }, call) => {
    const client = new CallerClient(this.#server, call);
    return { header: headerOf(await client.deleteRange({ key })) };
  };
}
