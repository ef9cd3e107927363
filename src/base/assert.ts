// Assertions that catch bugs in Portal itself. They stay enabled in production, because a member
// whose invariants are broken must stop before it returns a wrong result.

/** Throws if `condition` is false. A failure means a bug in Portal, never bad input. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Marks a branch that cannot be reached because all members of a union have been handled. */
export function unreachable(value: never, message = "unreachable"): never {
  throw new AssertionError(`${message}: ${String(value)}`);
}

export class AssertionError extends Error {
  override readonly name = "AssertionError";
}
