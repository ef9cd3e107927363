// The error for a failed scheduler request. The command line and the HTTP API report it in the same
// way.

export type ControlErrorCode =
  /** The request is invalid. `fields` lists the problems. */
  | "invalid"
  | "not-found"
  /** A worker with that name already exists. */
  | "exists"
  /** The worker was modified concurrently, or its state does not allow the request. */
  | "conflict"
  | "unauthenticated"
  | "forbidden"
  /** The store or an agent is not responding. */
  | "unavailable"
  | "too-many"
  | "internal";

export interface InvalidField {
  /** Path of the field, such as "update.maxParallel". Empty for the input as a whole. */
  readonly field: string;
  readonly message: string;
}

export class ControlError extends Error {
  override readonly name = "ControlError";
  readonly code: ControlErrorCode;
  /** Suggested remedy. */
  readonly hint: string | undefined;
  readonly fields: readonly InvalidField[];

  constructor(
    code: ControlErrorCode,
    message: string,
    options: { readonly hint?: string; readonly fields?: readonly InvalidField[] } = {},
  ) {
    super(message);
    this.code = code;
    this.hint = options.hint;
    this.fields = options.fields ?? [];
  }
}

export function needsStoreAccess(): ControlError {
  return new ControlError("forbidden", "A deploy token may not run this command", {
    hint: "run it on the server, or pass --endpoints",
  });
}
