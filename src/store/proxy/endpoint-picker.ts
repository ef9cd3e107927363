// Chooses the endpoint for a TCP gateway's next connection, following the semantics of SRV records.
// Among the reachable endpoints with the lowest priority value, it picks by weight, or round-robin
// if there are no weights.

export interface GatewayEndpoint {
  readonly host: string;
  readonly port: number;
  /** The priority from the SRV record, or 0 for a static endpoint. Lower values are preferred. */
  readonly priority: number;
  readonly weight: number;
}

/** If some endpoints have weights, those with weight 0 together get one connection in this many. */
const unweightedShare = 100;

export class EndpointPicker {
  readonly #endpoints: readonly GatewayEndpoint[];
  readonly #down = new Set<GatewayEndpoint>();
  readonly #random: () => number;
  #turn = 0;

  /** `random` returns a number in [0, 1). */
  constructor(endpoints: readonly GatewayEndpoint[], random: () => number) {
    this.#endpoints = endpoints;
    this.#random = random;
  }

  get down(): readonly GatewayEndpoint[] {
    return [...this.#down];
  }

  /** Marks an endpoint as unreachable. Returns false if it was already marked. */
  markDown(endpoint: GatewayEndpoint): boolean {
    if (this.#down.has(endpoint)) return false;
    this.#down.add(endpoint);
    return true;
  }

  markUp(endpoint: GatewayEndpoint): void {
    this.#down.delete(endpoint);
  }

  /** Returns the next endpoint, or undefined if all are down. */
  pick(): GatewayEndpoint | undefined {
    const working = this.#endpoints.filter((endpoint) => !this.#down.has(endpoint));
    const best = Math.min(...working.map(({ priority }) => priority));
    const candidates = working.filter(({ priority }) => priority === best);
    const weighted = candidates.filter(({ weight }) => weight > 0);
    const unweighted = candidates.filter(({ weight }) => weight === 0);
    if (weighted.length === 0) return this.#roundRobin(unweighted);
    if (unweighted.length > 0 && this.#random() * unweightedShare < 1) {
      return this.#roundRobin(unweighted);
    }
    const total = weighted.reduce((sum, { weight }) => sum + weight, 0);
    let rest = this.#random() * total;
    return weighted.find(({ weight }) => {
      rest -= weight;
      return rest < 0;
    });
  }

  #roundRobin(endpoints: readonly GatewayEndpoint[]): GatewayEndpoint | undefined {
    if (endpoints.length === 0) return undefined;
    this.#turn += 1;
    return endpoints[(this.#turn - 1) % endpoints.length];
  }
}
