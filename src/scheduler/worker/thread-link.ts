// Messages between a worker thread and its runner. They use a dedicated port, so that `parentPort`
// remains available to the module.

import type { MessagePort } from "node:worker_threads";
import type { AgentMessage, WorkerMessage } from "../shared/protocols/worker-messages.ts";
import type { AgentLink } from "./agent-link.ts";

/** Name of the `workerData` property that holds the ThreadData. */
export const threadDataKey = "portalThread";

export interface ThreadData {
  readonly index: number;
  readonly count: number;
  readonly module: string;
  readonly port: MessagePort;
}

/**
 * A thread sends `listens` if it wants to be notified of a stop. It is then responsible for
 * exiting.
 */
export type ThreadMessage = WorkerMessage | { readonly type: "listens" };

export class ThreadLink implements AgentLink {
  readonly #port: MessagePort;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  send(message: WorkerMessage): void {
    this.#port.postMessage(message satisfies ThreadMessage);
  }

  listen(listener: (message: AgentMessage) => void): void {
    this.#port.on("message", listener);
    this.#port.unref(); // The port must not keep a finished thread alive.
    this.#port.postMessage({ type: "listens" } satisfies ThreadMessage);
  }
}
