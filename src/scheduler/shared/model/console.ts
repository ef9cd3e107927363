// The request with which a client asks an agent for a console, and the agent's reply.
// console/connect-console.ts describes the design.

import { z } from "zod";
import { nameSchema } from "./names.ts";

/** Agents that can run consoles list this among their `features`. */
export const consoleFeature = "console";

/** The stream passes through the store, on this lease and after this revision. */
const relaySchema = z.object({ lease: z.string().regex(/^[0-9a-f]{1,16}$/), revision: z.int() });

export const consoleRequestSchema = z.object({
  lease: z.string(),
  gzip: z.boolean().optional(),
  worker: nameSchema,
  /** The generation whose code and settings the command gets. */
  generation: z.int().min(1),
  /** Runs the command as its app's user, even if the worker lacks `isolated`. */
  isolated: z.boolean(),
  by: z.string(),
  publicKey: z.string(),
  relay: relaySchema.optional(),
});

export const consoleReplySchema = z.union([
  z.object({ publicKey: z.string(), host: z.string(), port: z.int() }),
  z.object({ refusal: z.string() }),
]);

export type ConsoleRequest = z.output<typeof consoleRequestSchema>;
export type ConsoleReply = z.output<typeof consoleReplySchema>;
export type Relay = z.output<typeof relaySchema>;
