// Creates the balancer that a channel option or a service config names. It is either built in or
// one of the channel's custom balancers.

import { Status, StatusError } from "../../../base/status.ts";
import type { LoadBalancingConfig } from "../service-config/service-config.ts";
import type { Balancer, BalancerFactory, Balancers, BalancerWorld } from "./balancer.ts";
import { GuardedBalancer } from "./guarded-balancer.ts";
import { PickFirst } from "./pick-first.ts";
import { LeastRequest, RoundRobin, WeightedRoundRobin } from "./pickers.ts";
import { RingHash } from "./ring-hash.ts";
import { type Picker, SpreadBalancer } from "./spread-balancer.ts";

/**
 * The load-balancing policies that every channel knows. "pick_first" uses one endpoint at a time,
 * and the others connect to all endpoints.
 */
export type BuiltInBalancer =
  | "pick_first"
  | "round_robin"
  | "weighted_round_robin"
  | "least_request"
  | "ring_hash";

/**
 * A balancer's name, or an object that maps the name to its config: `{ ring_hash: {
 * requestHashHeader: "x-user" } }`.
 */
export type BalancerChoice = BuiltInBalancer | (string & {}) | LoadBalancingConfig;

type PickerFactory = (...args: Parameters<BalancerFactory>) => Picker;

/** The pickers of the built-in policies that connect to every endpoint. */
export const builtInPickers: Readonly<
  Record<Exclude<BuiltInBalancer, "pick_first">, PickerFactory>
> = {
  round_robin: (_, { random }) => new RoundRobin(random),
  weighted_round_robin: (_, { random }) => new WeightedRoundRobin(random),
  least_request(config, { random }) {
    const { choiceCount = 2 } = config;
    if (!Number.isSafeInteger(choiceCount) || (choiceCount as number) < 2) {
      throw invalidBalancer("least_request", "choiceCount must be an integer of at least 2");
    }
    return new LeastRequest(Math.min(10, choiceCount as number), random);
  },
  ring_hash(config, { random }) {
    const { requestHashHeader = "" } = config;
    if (typeof requestHashHeader !== "string" || requestHashHeader.endsWith("-bin")) {
      throw invalidBalancer(
        "ring_hash",
        "requestHashHeader must be the name of a text header, which does not end in -bin",
      );
    }
    return new RingHash(requestHashHeader, random);
  },
};

const builtIn: Balancers = {
  pick_first: (config, dependencies) =>
    new PickFirst(config.shuffleAddressList === true, dependencies),
  ...spreadBalancers(builtInPickers),
};

/** Turns picker factories into balancer factories with the same names. */
export function spreadBalancers(pickers: Readonly<Record<string, PickerFactory>>): Balancers {
  return Object.fromEntries(
    Object.entries(pickers).map(([name, createPicker]): [string, BalancerFactory] => [
      name,
      (config, dependencies) => new SpreadBalancer(createPicker(config, dependencies)),
    ]),
  );
}

/**
 * Creates the balancer for the first choice whose name is known. Throws a StatusError
 * INVALID_ARGUMENT if no name is known or the balancer rejects its config.
 */
export function chooseBalancer(
  choices: readonly BalancerChoice[],
  balancers: Balancers,
  dependencies: BalancerWorld,
): Balancer {
  const names: string[] = [];
  for (const choice of choices) {
    const [name, config] =
      typeof choice === "string" ? [choice, {}] : (Object.entries(choice)[0] ?? ["", {}]);
    const custom = find(balancers, name);
    if (custom !== undefined) return guarded(name, custom(config, dependencies));
    const factory = find(builtIn, name.replace(/_experimental$/, ""));
    if (factory !== undefined) return factory(config, dependencies);
    names.push(name);
  }
  const known = [...Object.keys(builtIn), ...Object.keys(balancers)].join(", ");
  throw invalidBalancer(
    names.join(", "),
    `no such balancer is registered (known balancers: ${known})`,
  );
}

function guarded(name: string, balancer: Balancer): Balancer {
  if (typeof balancer?.pick === "function") return new GuardedBalancer(balancer);
  throw invalidBalancer(name, "its factory did not return a balancer");
}

function find(balancers: Balancers, name: string): BalancerFactory | undefined {
  return Object.hasOwn(balancers, name) ? balancers[name] : undefined;
}

function invalidBalancer(name: string, reason: string): StatusError {
  return new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot use balancer ${JSON.stringify(name)}: ${reason}`,
  );
}
