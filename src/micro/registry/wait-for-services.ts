// Waits for the services that a program depends on, so that programs can start in any order.

import { Backoff } from "../../base/async/backoff.ts";
import type { Logger } from "../../base/log/logger.ts";
import { Kind, OptionRules } from "../../base/options/option-rules.ts";
import { validateText } from "../../base/options/validate-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { CallDeadline } from "../call/call-deadline.ts";
import type { Contract } from "../contract/contract.ts";
import { isPermanent } from "../store/store-errors.ts";
import { describeRegistry } from "./not-found.ts";
import type { Registry } from "./registry.ts";

/** Limits how long `waitForServices` waits. */
export interface WaitOptions {
  /** Maximum time to wait, in milliseconds. Default 60,000. */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait with CANCELLED when it aborts. */
  readonly signal?: AbortSignal | undefined;
  /** The logger that periodically reports the missing services. */
  readonly log?: Logger | undefined;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock | undefined;
}

const rules = new OptionRules<WaitOptions>("waitForServices", {
  timeoutMs: Kind.timeout,
  signal: Kind.signal,
  log: Kind.object,
  clock: Kind.object,
});

/**
 * Resolves when the registry lists an instance of every service. It also waits for the registry to
 * become reachable. Rejects with DEADLINE_EXCEEDED, naming the missing services, or with CANCELLED.
 */
export async function waitForServices(
  registry: Registry,
  services: readonly (string | Contract)[],
  options: WaitOptions = {},
): Promise<void> {
  rules.check(options);
  const { timeoutMs = 60_000, signal, log, clock = systemClock } = options;
  const names = [services].flat().map((one) => (typeof one === "string" ? one : one?.name));
  for (const name of names) validateText("The name of a service", name, 255);
  using time = new CallDeadline({ what: "waitForServices", timeoutMs, signals: [signal] }, clock);
  const backoff = new Backoff({ initialMs: 20, maxMs: 1_000, jitter: "half" });
  let missing = names;
  let cause: Error | undefined;
  while (!time.signal.aborted) {
    try {
      const found = await time.limit(Promise.all(names.map((name) => registry.getService(name))));
      missing = names.filter((_, i) => found[i]?.length === 0);
      if (missing.length === 0) return;
      cause = undefined;
    } catch (error) {
      if (time.signal.aborted) break;
      if (isPermanent(error)) throw error;
      cause = error as Error;
    }
    if (backoff.failures % 20 === 0) log?.info("waiting for services", { missing, error: cause });
    await delay(clock, backoff.nextDelayMs(), time.signal);
  }
  const what = `${missing.join(", ")} in ${describeRegistry(registry)}`;
  if (signal?.aborted) throw new StatusError(Status.CANCELLED, `Waiting for ${what} was cancelled`);
  const why =
    cause?.message ?? "start the missing services, or check their names and the registry's address";
  const text = `Cannot find ${what} within ${timeoutMs} ms: ${why}`;
  throw new StatusError(Status.DEADLINE_EXCEEDED, text, { cause });
}
