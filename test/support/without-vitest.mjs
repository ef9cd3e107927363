// Hides Vitest from the third-party tools that a test runs as a user would.

/** Bundlers, package managers and test runners change their behaviour if they see these. */
const setByVitest = /^(VITEST.*|TEST|NODE_ENV|MODE|DEV|PROD|SSR|BASE_URL|FORCE_TTY)$/;

/** Returns a copy of `env` without the variables that Vitest sets in its workers. */
export function withoutVitest(env) {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !setByVitest.test(name)));
}
