// Follows the cluster state for a command or request that waits for an outcome. A LiveView retries
// silently forever, so this class turns a refusal by the store into an error.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { ClusterState, clusterStatePrefixes } from "../../planner/state/cluster-state.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { isAuthError } from "../../shared/store/auth-errors.ts";
import type { KeyChange, Store } from "../../shared/store/store.ts";

const pollMs = 250;

export class ClusterWatch implements AsyncDisposable {
  readonly cluster = new ClusterState();
  readonly #store: Store;
  readonly #signal: AbortSignal;
  readonly #changed: AutoResetEvent;
  readonly #view: LiveView;

  constructor(store: Store, clock: Clock, signal: AbortSignal) {
    this.#store = store;
    this.#signal = signal;
    this.#changed = new AutoResetEvent(clock, signal);
    const onChange = (changes: readonly KeyChange[]) => {
      this.cluster.apply(changes, clock.now());
      this.#changed.set();
    };
    this.#view = new LiveView({ prefixes: clusterStatePrefixes, onChange }, { store, clock });
    void this.#view.ready.then(() => this.#changed.set());
  }

  /**
   * Waits for the first read. Returns false if the signal aborts first, and throws a ControlError
   * if the read fails.
   */
  async load(): Promise<boolean> {
    while (this.#view.revision === 0 && !this.#signal.aborted) {
      if (this.#view.failure !== undefined) throw unknownOutcome(this.#view.failure);
      await this.#changed.wait(pollMs);
    }
    return this.#view.revision > 0;
  }

  /** Waits for a change, or briefly. Throws a ControlError if the store rejects the caller. */
  async next(): Promise<void> {
    const { failure } = this.#view;
    const isRevoked = failure instanceof ControlError && failure.code === "unauthenticated";
    if (isRevoked || isAuthError(failure)) throw unknownOutcome(failure);
    await this.#changed.wait(pollMs);
  }

  /**
   * Throws a ControlError if the store does not respond. Call it before reporting a timeout,
   * because an unreachable store looks like a cluster in which nothing happens.
   */
  async confirm(): Promise<void> {
    await this.#store.readKeys([prefixes.agents]).catch((error: unknown) => {
      throw unknownOutcome(error);
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#view.close();
  }
}

function unknownOutcome(error: unknown): ControlError {
  const message = `The change was stored, but its outcome cannot be read: ${errorText(error)}`;
  if (error instanceof ControlError)
    return new ControlError(error.code, message, { ...(error.hint && { hint: error.hint }) });
  return isAuthError(error)
    ? new ControlError("forbidden", message, { hint: "check the user's password and roles" })
    : new ControlError("unavailable", message, {
        hint: "check the store with `portal cluster health`",
      });
}
