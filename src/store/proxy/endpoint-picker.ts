// Which endpoint of a TCP gateway the next connection goes to: of those that work, the class with the
// lowest priority; in it by weight, or by turns where no weights are given, as SRV records mean it.

export interface GatewayEndpoint {
  readonly host: string;
  readonly port: number;
  /** Of its SRV record; 0 for an endpoint that was given. Lower is better. */
  readonly priority: number;
  readonly weight: number;
}

/** In records with weights, one with weight 0 gets a connection in so many. */
const unweightedShare = 100;

export class EndpointPicker {
  readonly #endpoints: readonly GatewayEndpoint[];
  readonly #down = new Set<GatewayEndpoint>();
  readonly #random: () => number;
  #turn = 0;

  /** `random`: a number in [0, 1). */
  constructor(endpoints: readonly GatewayEndpoint[], random: () => number) {
    this.#endpoints = endpoints;
    this.#random = random;
  }

  get down(): readonly GatewayEndpoint[] {
    return [...this.#down];
  }

  /** True when it worked until now. */
  markDown(endpoint: GatewayEndpoint): boolean {
    if (this.#down.has(endpoint)) return false;
    this.#down.add(endpoint);
    return true;
  }

  markUp(endpoint: GatewayEndpoint): void {
    this.#down.delete(endpoint);
  }

  /** Undefined when none works. */
  pick(): GatewayEndpoint | undefined {
    const working = this.#endpoints.filter((endpoint) => !this.#down.has(endpoint));
    const best = Math.min(...working.map(({ priority }) => priority));
    const candidates = working.filter(({ priority }) => priority === best);
    const weighted = candidates.filter(({ weight }) => weight > 0);
    const unweighted = candidates.filter(({ weight }) => weight === 0);
    if (weighted.length === 0) return this.#byTurns(unweighted);
    if (unweighted.length > 0 && this.#random() * unweightedShare < 1) {
      return this.#byTurns(unweighted);
    }
    const total = weighted.reduce((sum, { weight }) => sum + weight, 0);
    let rest = this.#random() * total;
    return weighted.find(({ weight }) => {
      rest -= weight;
      return rest < 0;
    });
  }

  #byTurns(endpoints: readonly GatewayEndpoint[]): GatewayEndpoint | undefined {
    if (endpoints.length === 0) return undefined;
    this.#turn += 1;
    return endpoints[(this.#turn - 1) % endpoints.length];
  }
}
