// Creates a typed client whose methods are the endpoints of a contract.

import type { Contract, TypesByEndpoint } from "../contract/contract.ts";
import { type Client, type ClientMethods, methodsOf } from "./client.ts";
import { NetworkClient, type NetworkClientOptions } from "./network-client.ts";

/** A typed client that owns its connections and must be closed. */
export type OwnClient<Types extends TypesByEndpoint> = ClientMethods<Types> &
  AsyncDisposable & {
    /** Closes the client's connections. Its registry and broker stay open. */
    close(): Promise<void>;
  };

/**
 * Creates a client whose methods are the endpoints of `contract`.
 *
 * ```ts
 * const greeter = createClient(greeterContract, { registry });
 * const { text } = await greeter.hello({ name: "Ann" }, { timeoutMs: 1_000 });
 * await greeter.close();
 * ```
 *
 * Without a `registry`, every call must specify an `address`.
 *
 * To share connections between contracts, pass a `Client` instead of options. You must then close
 * that client yourself.
 */
export function createClient<Types extends TypesByEndpoint>(
  contract: Contract<Types>,
  client: Client,
): ClientMethods<Types>;
/** Creates a client with its own connections, which the caller must close. */
export function createClient<Types extends TypesByEndpoint>(
  contract: Contract<Types>,
  options?: NetworkClientOptions,
): OwnClient<Types>;
export function createClient<Types extends TypesByEndpoint>(
  contract: Contract<Types>,
  source: Client | NetworkClientOptions = {},
): ClientMethods<Types> | OwnClient<Types> {
  if (isClient(source)) return methodsOf(contract, source);
  if (Object.hasOwn(contract.endpoints, "close")) {
    const text = `${contract.name} has an endpoint "close", which would hide the client's own`;
    throw new TypeError(`${text}: pass a NetworkClient to createClient instead of options`);
  }
  const client = new NetworkClient(source);
  const close = () => client.close();
  return Object.assign(methodsOf(contract, client), { close, [Symbol.asyncDispose]: close });
}

function isClient(source: object): source is Client {
  return typeof (source as Partial<Client>).call === "function";
}
