// The types of until.mjs.

export function until<Result>(
  what: string | (() => string | Promise<string>),
  condition: () => Result | Promise<Result>,
  timeoutMs?: number,
): Promise<NonNullable<Result>>;
export function retry<Result>(action: () => Promise<Result>, timeoutMs?: number): Promise<Result>;
