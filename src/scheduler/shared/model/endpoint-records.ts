// Schemas of the records through which agents route a worker's traffic. Agents write both kinds on
// their leases, and only for workers with `expose`, `site` or `publish`.

import { z } from "zod";
import { siteSchema } from "./site.ts";

const port = z.number().int().min(1).max(65_535);

/** Where one instance accepts connections, and whether it should get any. */
export const endpointRecordSchema = z.object({
  generation: z.number().int(),
  fencingToken: z.number().int(),
  /** Only a `ready` instance gets traffic. A `draining` one waits for the listener records. */
  state: z.enum(["ready", "unready", "draining"]),
  /** A ready instance that seems to be frozen gets traffic only if no other instance can take it. */
  isSuspect: z.boolean().optional(),
  /** Present while the process is being replaced. A client may wait this long for its successor. */
  waitMs: z.number().optional(),
  /** Whether the drain of a single instance waits only for the responses that will end. */
  hasShortDrain: z.boolean().optional(),
  /** Agents with the same value reach the instance over loopback, and all others at `host`. */
  machine: z.string(),
  host: z.string(),
  /** The stable address of the instance's generation. */
  expose: z.object({ host: z.string(), port }).optional(),
  site: z.object(siteSchema.shape).optional(),
  /** The name of the copy of the site's static files, which Caddy on that machine serves. */
  files: z.string().optional(),
  /** The address of that Caddy. */
  filesAt: z.object({ host: z.string(), port }).optional(),
  /**
   * The port at `host` on which the machine's forwarder accepts TLS connections for the instance and
   * its files, and their pre-shared key in Base64. Without it, other machines connect without TLS.
   */
  tunnel: z.object({ port, key: z.string() }).optional(),
  /** True if the instance keeps running while its agent is cut off from the store. */
  runsOn: z.boolean().optional(),
  /** The port that the stable address forwards to. Absent while the instance has no process. */
  port: port.optional(),
  /** The discovery keys that list the instance. */
  keys: z.array(z.string()).max(16),
});

/** Fields for a route that stands for no instance, and ranks below every real one. */
export const placeholderRecord = {
  generation: 0,
  fencingToken: Number.MAX_SAFE_INTEGER,
  machine: "",
  host: "",
  keys: [],
};

export const maxFailingReported = 100;

/** The state of one agent's listener for the stable address of one worker. */
export const listenerRecordSchema = z.object({
  machine: z.string(),
  /** There are two while an update changes the port. The agent listens on those without an error. */
  addresses: z.array(
    z.object({
      address: z.string(),
      error: z.object({ code: z.string(), message: z.string() }).optional(),
      /** The URL of a domain, with the port of this agent's front door. */
      url: z.string().optional(),
      /** A problem of a domain that does not fail a deployment, such as a missing certificate. */
      warning: z.string().optional(),
      /** When the domain's certificate expires. */
      expiresAt: z.number().int().optional(),
      hasExpired: z.boolean().optional(),
    }),
  ),
  /** Mod revision of the latest `draining` endpoint record that the agent has acted on. */
  revision: z.number().int(),
  /** Keys of the endpoint records that are not `ready`, but to which the agent has connections. */
  busy: z.array(z.string()),
  /** Present while requests wait for the successor of an instance instead of failing. */
  isHolding: z.boolean().optional(),
  /** Present while all of a site's requests through this agent fail. It is the cause of one of them. */
  outage: z.string().max(1_000).optional(),
  /**
   * The ready instances of a site that have failed all their recent requests through this agent, by
   * the keys of their endpoint records. forwarder/traffic-health.ts explains `isConfirmed`.
   */
  failing: z
    .array(z.object({ id: z.string(), cause: z.string().max(1_000), isConfirmed: z.boolean() }))
    .max(maxFailingReported)
    .optional(),
});

/** The added fields are never stored here. See maintenance-routes.ts and public-doors.ts in traffic/. */
export type EndpointRecord = z.output<typeof endpointRecordSchema> & {
  maintenance?: string | undefined;
  detour?: { readonly host: string; readonly port: number } | undefined;
};
export type ListenerRecord = z.output<typeof listenerRecordSchema>;
