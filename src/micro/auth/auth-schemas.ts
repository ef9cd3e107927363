// Schemas for accounts, rules and credentials. Strings are limited in length because they are sent
// in headers and stored in keys.

import { z } from "zod";
import { checkMessage } from "../../base/options/check-message.ts";
import { Status } from "../../base/status.ts";
import { defineService } from "../contract/contract.ts";

/**
 * Maximum size of an account's scopes and metadata as JSON. The whole token has to fit in a header.
 */
const maxAccountBytes = 2_048;
const maxSecretBytes = 72; // bcrypt ignores any further bytes.

/** Names appear in errors and logs, so they cannot contain spaces or control characters. */
export const nameSchema = z
  .string()
  .min(1)
  .max(128)
  .regex(/^[^\p{C}\p{Z}]*$/u, "must not contain spaces or control characters");

export const secretSchema = z
  .string()
  .min(8)
  .max(maxSecretBytes)
  .refine(
    (text) => Buffer.byteLength(text) <= maxSecretBytes,
    `must be at most ${maxSecretBytes} bytes`,
  );

/**
 * Rejects unknown fields, like `ruleSchema`, so that a misspelled field is not silently ignored.
 */
export const accountSchema = z
  .strictObject({
    id: nameSchema,
    scopes: z.array(nameSchema).default([]),
    metadata: z.record(z.string(), z.string()).default({}),
  })
  .refine(
    ({ scopes, metadata }) =>
      Buffer.byteLength(JSON.stringify([scopes, metadata])) <= maxAccountBytes,
    `scopes and metadata together exceed ${maxAccountBytes} bytes`,
  );

export const ruleSchema = z.strictObject({
  id: nameSchema,
  scope: nameSchema.nullable(),
  service: nameSchema.exactOptional(),
  endpoint: nameSchema.exactOptional(),
  access: z.enum(["granted", "denied"]).exactOptional(),
  priority: z.int().exactOptional(),
});

export const credentialsSchema = z.union([
  z.object({ id: nameSchema, secret: z.string().max(maxSecretBytes) }),
  z.object({ refreshToken: z.string().max(16_384) }),
]);

export const tokenSchema = z.object({
  accessToken: z.string(),
  refreshToken: z.string(),
  expiresInMs: z.number(),
});

/** Validates `value` and returns it with defaults applied. Rejects with INVALID_ARGUMENT. */
export async function parseOrThrow<Schema extends z.ZodType>(
  schema: Schema,
  value: unknown,
  what: string,
): Promise<z.output<Schema>> {
  const text = `${what} is not valid`;
  return (await checkMessage(schema, value, Status.INVALID_ARGUMENT, text)) as z.output<Schema>;
}

/**
 * The contract of a service that issues tokens, for programs that have neither the signing key nor
 * access to the accounts. An `Auth` can serve as its handlers, and `asAccount` accepts a client of
 * it. Its one endpoint, `token`, takes `Credentials` and returns a `Token`.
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
