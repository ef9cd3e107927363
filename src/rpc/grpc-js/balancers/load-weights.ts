// The weighted_round_robin policy of grpc-js (gRFC A58). It derives each endpoint's weight from the
// load reports in its trailers, as queries per second divided by utilization. An endpoint without a
// current weight gets the mean of the others.

import { OrcaLoadReport } from "../../../wire/generated/orca.ts";
import type { BalancerWorld } from "../../grpc/balancer/balancer.ts";
import { WeightedRoundRobin } from "../../grpc/balancer/pickers.ts";
import type { Picker } from "../../grpc/balancer/spread-balancer.ts";
import type { Subchannel } from "../../grpc/subchannel/subchannel.ts";
import { findHeader } from "../../http2/header-rules.ts";
import type { HeaderList } from "../../http2/types.ts";
import { loadTrailer } from "../server/call-metric-recorder.ts";

export interface LoadWeightsOptions {
  /** An endpoint must report for this long before its weight counts. */
  readonly blackoutMs: number;
  /** A weight is dropped after this long without a report. */
  readonly expirationMs: number;
  readonly updateMs: number;
  /** The utilization that is added if every call fails. */
  readonly errorPenalty: number;
}

interface Load {
  readonly weight: number;
  readonly sinceMs: number;
  readonly reportedMs: number;
}

/** The policy that wants the reports of each subchannel. */
const subscribers = new WeakMap<Subchannel, LoadWeights>();

/** Passes the load report in a call's trailers to the policy that picked the subchannel. */
export function reportLoad(subchannel: Subchannel, trailers: HeaderList): void {
  subscribers.get(subchannel)?.onTrailers(subchannel, trailers);
}

export class LoadWeights implements Picker {
  readonly #options: LoadWeightsOptions;
  readonly #clock: BalancerWorld["clock"];
  readonly #picker: WeightedRoundRobin;
  readonly #loads = new Map<Subchannel, Load>();
  #weights = new Map<Subchannel, number>();
  #ready: readonly Subchannel[] = [];
  #updatedMs = 0;

  constructor(options: LoadWeightsOptions, { clock, random }: BalancerWorld) {
    this.#options = options;
    this.#clock = clock;
    this.#picker = new WeightedRoundRobin(random, (one) => this.#weights.get(one) ?? 1);
  }

  update(ready: readonly Subchannel[]): void {
    this.#ready = ready;
    // An endpoint that reconnects starts a new blackout period.
    const current = new Set(ready);
    for (const one of this.#loads.keys()) if (!current.has(one)) this.#loads.delete(one);
    for (const one of ready) subscribers.set(one, this);
    this.#updateWeights();
  }

  pick(): Subchannel | undefined {
    if (this.#clock.now() - this.#updatedMs >= this.#options.updateMs) this.#updateWeights();
    return this.#picker.pick();
  }

  onTrailers(subchannel: Subchannel, trailers: HeaderList): void {
    const report = decodeReport(findHeader(trailers, loadTrailer));
    if (report === undefined) return;
    const { rpsFractional: qps, eps } = report;
    const utilization = report.applicationUtilization || report.cpuUtilization;
    const weight = qps / (utilization + (eps / qps) * this.#options.errorPenalty);
    if (!(utilization > 0 && weight > 0 && Number.isFinite(weight))) return;
    const reportedMs = this.#clock.now();
    const sinceMs = this.#currentLoad(subchannel, reportedMs)?.sinceMs ?? reportedMs;
    this.#loads.set(subchannel, { weight, sinceMs, reportedMs });
  }

  #currentLoad(subchannel: Subchannel, nowMs: number): Load | undefined {
    const load = this.#loads.get(subchannel);
    return load && nowMs - load.reportedMs < this.#options.expirationMs ? load : undefined;
  }

  #updateWeights(): void {
    const nowMs = this.#clock.now();
    this.#updatedMs = nowMs;
    const known = new Map<Subchannel, number>();
    let mean = 0;
    for (const one of this.#ready) {
      const load = this.#currentLoad(one, nowMs);
      if (load === undefined || nowMs - load.sinceMs < this.#options.blackoutMs) continue;
      known.set(one, load.weight);
      mean += (load.weight - mean) / known.size;
    }
    // Weights are relative to the mean, so that the picker's credits keep their scale.
    this.#weights = new Map([...known].map(([one, weight]) => [one, weight / mean]));
    this.#picker.update(this.#ready);
  }
}

/** Returns undefined if the trailer is missing or malformed, which must not affect the call. */
function decodeReport(trailer: string | undefined): OrcaLoadReport | undefined {
  try {
    return trailer ? OrcaLoadReport.decode(Buffer.from(trailer, "base64")) : undefined;
  } catch {
    return undefined;
  }
}
