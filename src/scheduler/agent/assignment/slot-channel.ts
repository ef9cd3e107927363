// Holds the socket of one assignment, which outlives the assignment's instances, and forwards
// changes of the worker's configuration keys to it.

import type { OrderRecord } from "../../shared/model/records.ts";
import type { WorkerMessage } from "../../shared/protocols/worker-messages.ts";
import type { Instance } from "../instance/types.ts";
import type { KeyWatches } from "./key-watches.ts";
import type { OpenChannel, WorkerChannel } from "./worker-channel.ts";

interface SlotChannelDependencies {
  readonly openChannel: OpenChannel;
  readonly keyWatches: KeyWatches;
}

export class SlotChannel {
  readonly #name: string;
  readonly #dependencies: SlotChannelDependencies;
  readonly #onMessage: (message: WorkerMessage) => void;
  #channel: WorkerChannel | undefined;
  #user: string | undefined;
  #unwatch: (() => void) | undefined;

  constructor(
    name: string,
    dependencies: SlotChannelDependencies,
    onMessage: (message: WorkerMessage) => void,
  ) {
    this.#name = name;
    this.#dependencies = dependencies;
    this.#onMessage = onMessage;
  }

  /**
   * Opens the socket and returns its path. Reopens it if a new generation runs as another user,
   * which also ends the connections of the previous user.
   */
  async open(user: string | undefined): Promise<string> {
    if (this.#channel !== undefined && this.#user !== user) {
      await this.#channel.close();
      this.#channel = undefined;
    }
    this.#user = user;
    const options = { name: this.#name, user, onMessage: this.#onMessage };
    this.#channel ??= await this.#dependencies.openChannel(options);
    return this.#channel.path;
  }

  send(message: Parameters<WorkerChannel["send"]>[0]): void {
    this.#channel?.send(message);
  }

  /** Sends the configuration to `instance` from now on, instead of to the previous instance. */
  followConfiguration(
    instance: Instance,
    order: OrderRecord,
    values: Record<string, string>,
  ): void {
    this.#unwatch?.();
    const { configuration } = order.spec;
    const names = Object.keys(configuration);
    if (names.length === 0) return;
    // An adopted process may have been started with older values.
    const current = Object.fromEntries(names.map((name) => [name, values[name] ?? ""]));
    this.#channel?.configure(current);
    this.#unwatch = this.#dependencies.keyWatches.follow(configuration, values, (changed) => {
      this.#channel?.configure(changed);
      instance.configure(changed);
    });
  }

  /** Never rejects, because the slot's next assignment waits for this. */
  async close(): Promise<void> {
    this.#unwatch?.();
    await this.#channel?.close().catch(() => undefined);
  }
}
