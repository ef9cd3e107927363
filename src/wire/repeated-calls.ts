// Recognizes the calls that their client repeats after the status `outOfService`. Only those may be
// refused while they could still succeed, because any other client passes the error to its program.

/**
 * With "true" or "false", a client states whether it repeats a call. The last value counts, and it
 * overrides the user agent.
 */
export const repeatsMetadata = "portal-repeats";

/** The headers of a call that is known to be repeated. */
export const repeatingHeaders: readonly string[] = [repeatsMetadata, "true"];

/** A client's call, or a part of one. A member's own requests have no headers. */
export interface RefusableCall {
  /** Alternating names and values. */
  readonly headers?: readonly string[] | undefined;
  readonly method?: { readonly kind: "unary" | "client-stream" | "server-stream" | "bidi" };
}

/**
 * `counted` stands for a unary call of etcd's Go client, which makes `countedAttempts` attempts 25 ms
 * apart. Its refusals must be slowed down, or it would give up earlier than it does with etcd.
 */
export type Repetition = "never" | "counted" | "always";

export const countedAttempts = 100;

export function repetitionOf({ headers = [], method }: RefusableCall): Repetition {
  const header = (name: string) =>
    headers.findLast((_, at) => at % 2 === 1 && headers[at - 1] === name);
  // No client resumes a stream of responses, such as Observe.
  if (method?.kind === "server-stream") return "never";
  const stated = header(repeatsMetadata);
  if (stated !== undefined) return stated === "true" ? "always" : "never";
  const userAgent = header("user-agent") ?? "";
  if (/^portal-(client|cli|agent|transfer)$/.test(userAgent)) return "always";
  // The interceptor that repeats the calls also adds this header, which plain grpc-go does not send.
  if (header("client-api-version") === undefined || !userAgent.includes("grpc-go/")) return "never";
  return method?.kind === "bidi" ? "always" : "counted";
}

export function isRepeated(call: RefusableCall): boolean {
  return repetitionOf(call) !== "never";
}
