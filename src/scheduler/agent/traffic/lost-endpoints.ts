// Remembers the endpoint records that have expired with another agent's lease, although their
// instances keep serving. Without them, a site would vanish from the other machines while its agent
// hangs, or between the return of a quorum and that agent's next registration.
//
// A record is remembered as long as its instance has its claim, which also bounds their number. Its
// machine may be dead, so it gets traffic only if no other instance can take it.

import { LiveView } from "../../../client/watch/live-view.ts";
import type { EndpointRecord } from "../../shared/model/endpoint-records.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";

export interface LostEndpointsDependencies extends StoreDependencies {
  /** Called with the keys of the records whose claims have ended. */
  readonly onForgotten: (keys: readonly string[]) => void;
}

export class LostEndpoints {
  readonly #machine: string;
  readonly #dependencies: LostEndpointsDependencies;
  /** The stored records that will be remembered if they are deleted. */
  readonly #lasting = new Map<string, EndpointRecord>();
  readonly #lost = new Map<string, EndpointRecord>();
  /** Exists only while a record is lost, because a large cluster has many claims. */
  #claims: LiveView | undefined;

  constructor(machine: string, dependencies: LostEndpointsDependencies) {
    this.#machine = machine;
    this.#dependencies = dependencies;
  }

  get(key: string): EndpointRecord | undefined {
    return this.#lost.get(key);
  }

  /** Notes the new value of an endpoint record, which is undefined after its deletion. */
  note(key: string, record: EndpointRecord | undefined): void {
    const before = this.#lasting.get(key);
    this.#lasting.delete(key);
    this.#lost.delete(key);
    // On this machine, no tunnel would notice that another app has taken the port.
    if (record?.runsOn && record.state === "ready" && record.machine !== this.#machine)
      this.#lasting.set(key, record);
    if (before && !record) {
      this.#lost.set(key, { ...before, isSuspect: true });
      const onChange = () => this.#forgetUnclaimed();
      this.#claims ??= new LiveView({ prefixes: [prefixes.claims], onChange }, this.#dependencies);
      void this.#claims.ready.then(onChange);
    }
    if (this.#lost.size === 0) void this.close();
  }

  async close(): Promise<void> {
    const claims = this.#claims;
    this.#claims = undefined;
    await claims?.close();
  }

  #forgetUnclaimed(): void {
    const claims = this.#claims;
    if (!claims?.revision) return;
    const unclaimed = [...this.#lost].flatMap(([key, { fencingToken }]) => {
      const [, worker = "", slot = ""] = key.slice(prefixes.endpoints.length).split("/");
      return claims.get(keys.claim(worker, slot))?.createRevision === fencingToken ? [] : key;
    });
    for (const key of unclaimed) this.note(key, undefined);
    this.#dependencies.onForgotten(unclaimed);
  }
}
