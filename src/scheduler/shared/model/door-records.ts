// Schemas of the records through which the front doors of several machines share their certificates.

import { z } from "zod";

/** A working front door, on its agent's lease. See front-door/door-group.ts. */
export const doorRecordSchema = z.object({
  /** Where other machines reach its Caddy with HTTP. */
  address: z.object({ host: z.string(), port: z.number().int() }),
  /** Caddy's name for the ACME server. */
  authority: z.string(),
});

/** The texts of the three files in which Caddy keeps a certificate, and the times of its validity. */
export const certificateSchema = z.object({
  crt: z.string(),
  key: z.string(),
  json: z.string(),
  startMs: z.number(),
  endMs: z.number(),
});

export type Certificate = z.output<typeof certificateSchema>;
