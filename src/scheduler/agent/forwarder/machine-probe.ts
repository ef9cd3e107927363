// Detects a machine that has lost power or is cut off. Its connections stay open and silent. TCP
// gives them up only after minutes, and the machine's lease can take a minute to expire.
//
// A probe is a bare TCP connect, which the kernel answers. Unlike a heartbeat, it does not mistake a
// busy or restarting process for a lost machine, and it works with agents of every release.

import type { HostPort } from "../../../base/text/address.ts";
import type { Network } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay, settlesWithin } from "../../../io/time/delay.ts";

export interface MachineProbeDependencies {
  readonly network: Pick<Network, "connect">;
  readonly clock: Clock;
}

const pauseMs = 500;
/** A SYN is sent again after one and three seconds, so a probe survives two lost packets. */
const timeoutMs = 3_100;

export class MachineProbe {
  readonly #dependencies: MachineProbeDependencies;
  /** The probes in progress, by host. All callers share them. */
  readonly #pending = new Map<string, Promise<boolean>>();

  constructor(dependencies: MachineProbeDependencies) {
    this.#dependencies = dependencies;
  }

  /** Each probe begins with a pause, so callers can loop. A refusal counts as an answer. */
  isReachable({ host, port }: HostPort): Promise<boolean> {
    const probe =
      this.#pending.get(host) ?? this.#probe(host, port).finally(() => this.#pending.delete(host));
    this.#pending.set(host, probe);
    return probe;
  }

  async #probe(host: string, port: number): Promise<boolean> {
    const { network, clock } = this.#dependencies;
    await delay(clock, pauseMs);
    const abort = new AbortController();
    const attempt = network.connect({ host, port, signal: abort.signal }).then(
      (connection) => connection.destroy() ?? true,
      (error) => !abort.signal.aborted && !/UNREACH|HOSTDOWN/.test(error.code),
    );
    if (!(await settlesWithin(clock, timeoutMs, attempt))) abort.abort();
    return attempt;
  }
}
