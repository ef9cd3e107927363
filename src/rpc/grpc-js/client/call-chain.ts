// Call options, and the interceptor chain built from them. The chain wraps a channel call, with the
// first interceptor outermost.

import type { ClientMethodDefinition, Deadline } from "../definitions.ts";
import type { ServerSurfaceCall } from "../server/surface-calls.ts";
import type { CallCredentials } from "./call-credentials.ts";
import type { ChannelInterface } from "./channel.ts";
import type { InterceptingCall, InterceptingCallInterface } from "./intercepting-call.ts";
import { MessageCall } from "./message-call.ts";

/**
 * The interceptors of a client or a call. Set at most one of the two properties. A call's
 * interceptors replace those of its client.
 */
export interface InterceptorChoice {
  /** Interceptors that wrap the call. The first one is the outermost. */
  interceptors?: Interceptor[];
  /** Functions that each choose an interceptor for the called method. */
  interceptor_providers?: InterceptorProvider[];
}

/** The deadline, credentials and interceptors of one call. */
export interface CallOptions extends InterceptorChoice {
  /** When the call fails with DEADLINE_EXCEEDED. By default, it has no deadline. */
  deadline?: Deadline;
  /** Overrides the `:authority` header. */
  host?: string;
  /**
   * The server call on whose behalf this call is made. This call inherits its deadline and
   * cancellation, as selected by `propagate_flags`.
   */
  parent?: ServerSurfaceCall;
  /** The bits of `propagate` that select what the call inherits from `parent`. Default: all. */
  propagate_flags?: number;
  /** Credentials for this call, in addition to those of the channel. */
  credentials?: CallCredentials;
}

/** The options of a call, as a client interceptor receives them. */
export interface InterceptorOptions extends CallOptions {
  /** The path and the serializers of the called method. */
  method_definition: ClientMethodDefinition;
}

/** Creates the next call in the chain, which an interceptor wraps. */
export type NextCall = (options: InterceptorOptions) => InterceptingCallInterface;
/** Wraps a client call, usually as `new InterceptingCall(nextCall(options), requester)`. */
export type Interceptor = (options: InterceptorOptions, nextCall: NextCall) => InterceptingCall;
/** Returns the interceptor for a method, or nothing to leave its calls unchanged. */
export type InterceptorProvider = (
  method: ClientMethodDefinition,
) => Interceptor | null | undefined;

/** Thrown when both interceptors and interceptor providers are passed in the same options. */
export class InterceptorConfigurationError extends Error {
  override name = "InterceptorConfigurationError";
}

export function callChain(
  channel: ChannelInterface,
  method: ClientMethodDefinition,
  options: CallOptions,
  clientChoice: InterceptorChoice,
): InterceptingCallInterface {
  const interceptors = interceptorsOf(options, method) ?? interceptorsOf(clientChoice, method);
  if (interceptors === undefined) return innermost(channel, method, options);
  const from =
    (index: number): NextCall =>
    (passed) => {
      const interceptor = interceptors[index];
      return interceptor
        ? interceptor(passed, from(index + 1))
        : innermost(channel, method, passed);
    };
  return from(0)({ ...options, method_definition: method });
}

export function checkChoice(choice: InterceptorChoice, place = "call options"): void {
  if (choice.interceptors?.length && choice.interceptor_providers?.length) {
    throw new InterceptorConfigurationError(
      `Both interceptors and interceptor_providers were passed as ${place}. Only one of these is allowed.`,
    );
  }
}

function interceptorsOf(
  choice: InterceptorChoice,
  method: ClientMethodDefinition,
): Interceptor[] | undefined {
  checkChoice(choice);
  const { interceptors, interceptor_providers: providers } = choice;
  if (providers?.length) return providers.flatMap((provide) => provide(method) || []);
  return interceptors?.length ? interceptors.filter(Boolean) : undefined;
}

function innermost(
  channel: ChannelInterface,
  method: ClientMethodDefinition,
  options: CallOptions,
): MessageCall {
  const { deadline, host, parent = null, propagate_flags: flags, credentials } = options;
  const call = channel.createCall(
    method.path,
    deadline ?? Number.POSITIVE_INFINITY,
    host,
    parent,
    flags,
  );
  if (credentials) call.setCredentials(credentials);
  return new MessageCall(call, method);
}
