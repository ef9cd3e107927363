// Judges an instance that receives traffic and has no readiness check of its own.
//
// The user has not chosen a page that reflects the program's health. A site's home page may be rate
// limited, or fail while all other pages work. Its status therefore only gates a generation that no
// deployment has proven yet, where a mistake leaves the previous generation serving.
//
// Invariant: after that gate, an instance is withdrawn only while its port refuses connections. One
// that does not respond may just be busy. It stays ready, and is reported as suspect.
//
// The kernel accepts connections for a frozen process, so connecting shows too little. A request
// would count against rate limits and fill the app's log. The check instead closes its half of an
// empty connection. A live HTTP server then closes the other half without calling the app.

import { backoffDelayMs } from "../../../../base/async/backoff.ts";
import { delay } from "../../../../io/time/delay.ts";
import { type HttpProbe, isSuccess } from "./probes.ts";
import type { RepeatedCheckDependencies } from "./repeated-check.ts";

export interface DefaultCheckTarget {
  /** The address at which the instance receives traffic, as "host:port". */
  readonly address: string;
  /** The request for a site's home page. Other programs may not speak HTTP. */
  readonly homePage?: HttpProbe | undefined;
  /** Whether a deployment of the instance's generation has succeeded. */
  readonly isProven: () => boolean;
}

export interface DefaultCheckOptions extends DefaultCheckTarget {
  /** True if the run was ready under an earlier agent. */
  readonly isReady: boolean;
  /** How long the probes must keep passing to confirm readiness. */
  readonly confirmMs: number;
}

export interface ReadinessListener {
  /** Reports the run's readiness. `why` explains why it is not ready. */
  onReady(isReady: boolean, why: string, isUnconfirmed?: boolean): void;
  /** Reports why a ready run seems to be frozen, or undefined if it responds. */
  onSuspicion?(why: string | undefined): void;
}

/** Minimum number of probes that follow the first success before readiness is confirmed. */
export const confirmingProbes = 4;

const maxFailures = 3;
const firstDelayMs = 100;
const portIntervalMs = 2_000;
const siteIntervalMs = 5_000;
const connectionTimeoutMs = 3_000;
const responseTimeoutMs = 10_000;
const jitter = 0.1;
/** These two keep a run below the common rate limit of 100 requests in 15 minutes. */
const maxQuickRequests = 25;
const slowIntervalMs = 20_000;

/** Checks from construction until `stop`. */
export class DefaultCheck {
  readonly #options: DefaultCheckOptions;
  readonly #dependencies: RepeatedCheckDependencies;
  readonly #stopped = new AbortController();
  /** Undefined after `stop`, so that a probe in flight reports nothing. */
  #listener: ReadinessListener | undefined;
  #isReady: boolean;
  #requests = 0;
  /** Whether a request has been sent since the last pause. */
  #hasRequested = false;

  constructor(
    options: DefaultCheckOptions,
    listener: ReadinessListener,
    dependencies: RepeatedCheckDependencies,
  ) {
    this.#options = options;
    this.#listener = listener;
    this.#dependencies = dependencies;
    this.#isReady = options.isReady;
    void this.#run();
  }

  stop(): void {
    this.#listener = undefined;
    this.#stopped.abort();
  }

  async #run(): Promise<void> {
    while (!this.#stopped.signal.aborted) {
      await this.#untilConfirmed();
      await this.#untilClosed();
    }
  }

  async #untilConfirmed(): Promise<void> {
    const { clock, random } = this.#dependencies;
    const { confirmMs } = this.#options;
    let confirmAtMs: number | undefined;
    let failures = 0;
    for (let delayMs = firstDelayMs; await this.#pause(delayMs); ) {
      const why = (await this.#probePort()) ?? (await this.#probeGate());
      if (why === undefined) {
        failures = 0;
        confirmAtMs ??= clock.now() + confirmMs;
        delayMs = Math.min(confirmAtMs - clock.now(), confirmMs / confirmingProbes);
        this.#isReady = true;
        this.#listener?.onReady(true, "", delayMs > 0);
        if (delayMs <= 0) return;
      } else {
        confirmAtMs = undefined;
        if (++failures >= maxFailures || !this.#isReady) this.#withdraw(why);
        const maxMs = this.#hasRequested ? siteIntervalMs : portIntervalMs;
        const initialMs = this.#isReady ? maxMs : firstDelayMs;
        delayMs = backoffDelayMs({ initialMs, maxMs, jitter }, failures, random);
      }
    }
  }

  async #untilClosed(): Promise<void> {
    const intervalMs = this.#options.homePage ? siteIntervalMs : portIntervalMs;
    let refusals = 0;
    while (await this.#pause(intervalMs)) {
      const why = await this.#probeResponse();
      const refusal = why && (await this.#probePort());
      refusals = refusal ? refusals + 1 : 0;
      if (refusal && refusals >= maxFailures) return this.#withdraw(refusal);
      this.#listener?.onSuspicion?.(why && (refusal ?? `is frozen or overloaded: ${why}`));
    }
  }

  #probePort(): Promise<string | undefined> {
    // A connection times out if the listen backlog is full, which a burst of clients can cause.
    const probe = { tcp: this.#options.address, passesOnTimeout: this.#isReady };
    return this.#dependencies.runProbe(probe, connectionTimeoutMs);
  }

  async #probeGate(): Promise<string | undefined> {
    const { homePage, isProven } = this.#options;
    if (!homePage || isProven()) return undefined;
    // After a success, the check's own requests may have reached a rate limit.
    const passes = (status: number) => isSuccess(status) || (status === 429 && this.#isReady);
    return this.#request({ ...homePage, passes });
  }

  async #probeResponse(): Promise<string | undefined> {
    const { address, homePage } = this.#options;
    const probe = { tcp: address, awaitsClose: homePage !== undefined };
    const why = await this.#dependencies.runProbe(probe, connectionTimeoutMs);
    if (why === undefined || !homePage) return why;
    // A server may ignore an empty connection, so any response to a request also shows that it runs.
    return this.#request({ ...homePage, passes: () => true });
  }

  #request(probe: HttpProbe): Promise<string | undefined> {
    this.#requests++;
    this.#hasRequested = true;
    return this.#dependencies.runProbe(probe, responseTimeoutMs);
  }

  #withdraw(why: string): void {
    this.#isReady = false;
    this.#listener?.onReady(false, `not ready: ${why}`);
  }

  /** Resolves to false once the check has been stopped. */
  async #pause(ms: number): Promise<boolean> {
    const { signal } = this.#stopped;
    const isSlow = this.#hasRequested && this.#requests >= maxQuickRequests;
    this.#hasRequested = false;
    await delay(this.#dependencies.clock, isSlow ? Math.max(ms, slowIntervalMs) : ms, signal);
    return !signal.aborted;
  }
}
