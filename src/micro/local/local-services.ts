// Servers and clients within one process, without a network: for tests, and for parts that may become services of their own one day.
// Messages go through their codec all the same, so that what works here works between machines.

import { Status, StatusError } from "../../base/status.ts";
import type { HandlerTable, Served } from "../server/handler-table.ts";

/** What a LocalServer and the LocalClients that reach it have in common. */
export class LocalServices {
  readonly #tables = new Map<string, HandlerTable[]>();

  /** @deprecated Use `start` of a LocalServer. */
  add(table: HandlerTable): void {
    for (const { name } of table.contracts) {
      this.#tables.set(name, [...(this.#tables.get(name) ?? []), table]);
    }
  }

  /** @deprecated Use `stop` of a LocalServer. */
  delete(table: HandlerTable): void {
    for (const { name } of table.contracts) {
      const left = (this.#tables.get(name) ?? []).filter((other) => other !== table);
      if (left.length > 0) this.#tables.set(name, left);
      else this.#tables.delete(name);
    }
  }

  /**
   * The server that started last answers.
   * @deprecated Use a LocalClient.
   */
  find(
    service: string,
    endpoint: string,
  ): { readonly table: HandlerTable; readonly served: Served } {
    const table = this.#tables.get(service)?.at(-1);
    if (table === undefined) {
      const names = [...this.#tables.keys()].sort().join(", ") || "none";
      const text = `The service ${service} is not served in this process. Those that are: ${names}`;
      throw new StatusError(Status.NOT_FOUND, text, { notExecuted: true });
    }
    const served = table.find(service, endpoint);
    if (served !== undefined) return { table, served };
    throw new StatusError(Status.UNIMPLEMENTED, `${service} has no endpoint ${endpoint}`);
  }
}
