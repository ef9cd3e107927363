// Option validation for the toolkit's components. It is lenient: null counts as unset, and `log`
// accepts any logger.

import { typeName } from "../base/encoding/to-bytes.ts";
import type { Logger } from "../base/log/logger.ts";
import { asLogger } from "../base/log/text-log.ts";
import {
  type Advice,
  Kind,
  type OptionKind,
  type OptionKinds,
  OptionRules,
  withoutNullish,
} from "../base/options/option-rules.ts";
import { Status, StatusError } from "../base/status.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import type { Clock } from "../io/time/clock.ts";
import type { Registry } from "./registry/registry.ts";

/** Options that every component accepts, even if it does not use them. */
export interface CommonOptions {
  readonly clock?: Clock;
  readonly log?: Logger;
}

export const commonKinds = { clock: Kind.object, log: Kind.object };

type RequiredArguments = { readonly client: KeyspaceClient; readonly registry: Registry };

const methodOf = { client: "namespace", registry: "getService" } as const;

/**
 * A positive limit. Other libraries use 0 or -1 for "no limit", but here those would allow nothing.
 */
export const aboveZero: OptionKind = {
  wanted: "a number above 0, or Infinity for no limit",
  accepts: (value) => typeof value === "number" && value > 0,
};

/** A registry. This catches the common mistake of passing the store's client instead. */
export const registryKind: OptionKind = {
  wanted: "a registry, such as new PortalRegistry(client)",
  accepts: (value) => "getService" in Object(value) || "register" in Object(value),
};

export class ComponentRules<Options extends object> extends OptionRules<Options> {
  readonly #limits: readonly string[];

  constructor(
    owner: string,
    kinds: OptionKinds<Options>,
    advice?: Readonly<Record<string, Advice>>,
  ) {
    super(owner, kinds, advice);
    this.#limits = Object.entries(kinds).flatMap(([name, kind]) =>
      kind === aboveZero ? name : [],
    );
  }

  override read<Read extends object = Options>(options: Read): Read {
    // The base class would treat 0 as unset.
    for (const name of this.#limits) {
      if (Reflect.get(Object(options), name) === 0)
        throw this.createError(`The option ${name} must be ${aboveZero.wanted}, not 0`);
    }
    const read = withoutNullish(super.read(options));
    const { log } = read as CommonOptions;
    return !log || "named" in log ? read : { ...read, log: asLogger(log) };
  }

  /**
   * Merges the arguments of either constructor form into one object. The current form is
   * `new PortalRegistry(client, { prefix })`, and the deprecated form is
   * `new PortalRegistry({ prefix }, { client })`. Throws INVALID_ARGUMENT if the required
   * dependency is missing.
   */
  readArguments<Name extends keyof RequiredArguments>(
    name: Name,
    first: object,
    second: object | undefined,
  ): Options & Pick<RequiredArguments, Name> {
    if (methodOf[name] in Object(first))
      return { ...this.read(second ?? {}), [name]: first } as never;
    if (name in Object(second)) {
      const { [name]: required, ...options }: Record<string, unknown> = { ...first, ...second };
      return { ...this.read(options), [name]: required } as never;
    }
    const text = `The first argument must be the ${name}, not ${typeName(first)}: pass (${name}, options)`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
}
