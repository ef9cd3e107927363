// The contract of a token service, for programs that have neither the signing key nor access to the
// accounts.

import { defineService } from "../contract/contract.ts";
import { credentialsSchema, tokenSchema } from "./auth-schemas.ts";

/**
 * The contract of a service that issues tokens. An `Auth` can serve as its handlers, and
 * `asAccount` accepts a client of it.
 *
 * ```ts
 * const service = new Service(authContract, auth, {
 *   registry,
 *   middleware: [rateLimit({ perSecond: 20 })],
 * });
 * const tokens = createClient(authContract, { registry });
 * ```
 */
export const authContract = defineService("auth", {
  token: { request: credentialsSchema, response: tokenSchema, idempotent: true },
});
