// The common timeout for events that a test expects. Only a failing test waits this long, so it is
// sized for the busiest machine.

export const patienceMs = 120_000;

/** Options for `vi.waitFor`. `expect.poll` is already configured with the same timeout. */
export const patience = { timeout: patienceMs, interval: 10 };
