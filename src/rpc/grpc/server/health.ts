// The health service (grpc.health.v1). The application sets the status of each service, and the
// empty name stands for the whole server. A client that watches an unknown service receives
// SERVICE_UNKNOWN, and the watch stays open.

import { Kind } from "../../../base/options/option-rules.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { HealthDefinition } from "../../../wire/generated/health.ts";
import { checkArgument } from "../option-kinds.ts";
import type { CallContext, ServiceHandlers } from "../server-types.ts";
import type { GrpcServer } from "./server.ts";

/**
 * The health of a service. A client that watches a name without a status receives SERVICE_UNKNOWN.
 */
export type ServingStatus = "UNKNOWN" | "SERVING" | "NOT_SERVING" | "SERVICE_UNKNOWN";

/** Maximum number of services that `List` returns. With more, it fails. */
const maxListed = 100;

/** The standard health service, which reports the serving status that the application sets. */
export class HealthService {
  readonly #statuses = new Map<string, ServingStatus>();
  /** One-shot callbacks for the next status change, keyed by service. */
  readonly #watchers = new Map<string, Set<() => void>>();
  #shutDown = false;

  constructor() {
    this.#statuses.set("", "SERVING");
  }

  /** Adds the health service to a server, or to any object with a compatible `addService`. */
  register(server: Pick<GrpcServer, "addService">): void {
    const handlers: ServiceHandlers<typeof HealthDefinition> = {
      check: (request) => ({ status: wireStatus[this.#check(request.service)] }),
      list: () => this.#list(),
      watch: (request, context) => this.#watch(request.service, context),
    };
    server.addService(HealthDefinition, handlers);
  }

  /** Sets the status of a service and notifies its watchers. Does nothing after `shutdown`. */
  setStatus(service: string, status: ServingStatus): void {
    checkArgument("The name of a service", Kind.text, service);
    checkArgument("The status of a service", Kind.oneOf(...Object.keys(wireStatus)), status);
    if (this.#shutDown || this.#statuses.get(service) === status) return;
    this.#statuses.set(service, status);
    this.#notifyWatchers(service);
  }

  /**
   * Returns a service's status, or undefined if none was set. The name "" stands for the whole
   * server.
   */
  getStatus(service: string): ServingStatus | undefined {
    return this.#statuses.get(service);
  }

  /**
   * Sets every service to NOT_SERVING and ignores later updates. Watchers receive that status and
   * then their calls end, so that they do not delay the server's graceful shutdown.
   */
  shutdown(): void {
    for (const service of this.#statuses.keys()) this.setStatus(service, "NOT_SERVING");
    this.#shutDown = true;
    for (const service of [...this.#watchers.keys()]) this.#notifyWatchers(service);
  }

  #check(service: string): ServingStatus {
    const status = this.#statuses.get(service);
    if (status === undefined) throw new StatusError(Status.NOT_FOUND, "unknown service");
    return status;
  }

  #list() {
    if (this.#statuses.size > maxListed) {
      const text = `server health list exceeds maximum capacity: ${maxListed}`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    const statuses: Record<string, { status: 0 | 1 | 2 | 3 }> = {};
    for (const [service, status] of this.#statuses)
      statuses[service] = { status: wireStatus[status] };
    return { statuses };
  }

  /** Yields the current status and then each change. Rapid changes may be coalesced. */
  async *#watch(service: string, context: CallContext) {
    let lastSent: ServingStatus | undefined;
    while (!context.signal.aborted) {
      const status = this.#statuses.get(service) ?? "SERVICE_UNKNOWN";
      if (status !== lastSent) {
        lastSent = status;
        yield { status: wireStatus[status] };
      } else if (this.#shutDown) {
        throw new StatusError(Status.UNAVAILABLE, "the server is shutting down");
      } else {
        await this.#nextChange(service, context.signal);
      }
    }
  }

  #nextChange(service: string, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const watchers = this.#watchers.get(service) ?? new Set();
      this.#watchers.set(service, watchers);
      const done = () => {
        watchers.delete(done);
        if (watchers.size === 0 && this.#watchers.get(service) === watchers) {
          this.#watchers.delete(service);
        }
        signal.removeEventListener("abort", done);
        resolve();
      };
      watchers.add(done);
      signal.addEventListener("abort", done, { once: true });
    });
  }

  #notifyWatchers(service: string): void {
    for (const watcher of [...(this.#watchers.get(service) ?? [])]) watcher();
  }
}

const wireStatus = { UNKNOWN: 0, SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } as const;
