// Type declarations for starting-member.mjs.

export const scenarios: Readonly<Record<string, unknown>>;

export interface ScenarioResult {
  readonly held: Readonly<Record<string, string>>;
  readonly serving: Readonly<Record<string, string>>;
  readonly watched: { readonly canceled: boolean; readonly cancelReason: string };
}

export function runScenario(
  name: string,
  options: { readonly kind: "portal" },
): Promise<ScenarioResult>;
