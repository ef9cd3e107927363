// The responses of the routes under /manage/apps. api.ts explains how these schemas are used.

import { z } from "zod";
import { gitCommitSchema } from "../../shared/model/artifact.ts";
import { nameSchema } from "../../shared/model/names.ts";
import { workerViewSchema } from "./api.ts";

export const domainViewSchema = z
  .object({
    url: z.string(),
    /**
     * `secure` has a valid certificate, and `plain` needs none. `pending` has none yet, and
     * `expiring` has one whose renewal is overdue. `closed` is not served by any agent.
     */
    state: z.enum(["secure", "plain", "pending", "expiring", "closed"]),
    /** When the certificate expires. Agents of earlier releases do not report it. */
    expiresAt: z.number().int().optional(),
    /** The cause of a problem. Otherwise empty. */
    message: z.string(),
  })
  .meta({ id: "Domain" });

export const appViewSchema = z
  .object({
    name: nameSchema,
    /** `status` is that of the process that needs attention most. The others are the main worker's. */
    ...workerViewSchema.pick({ status: true, deployment: true, data: true }).shape,
    /** The start of the last complete backup of the server that has the kept data. */
    backedUpAt: z.number().optional(),
    /** When a trial restore of the kept data last succeeded, or of the store if there is no such data. */
    restoreTestedAt: z.number().optional(),
    /** The code that runs or is being rolled out. A list of apps has only its `id`. */
    release: z
      .object({
        id: z.string(),
        commit: gitCommitSchema.optional(),
        at: z.number().int().optional(),
        by: z.string().optional(),
      })
      .optional(),
    /** The workers APP and APP.NAME, with the main worker first. */
    processes: z.array(workerViewSchema),
    domains: z.array(domainViewSchema),
    /** The names of the secrets. */
    secrets: z.array(z.string()),
    /** Present if workers that are deployed separately run different code. */
    note: z.string().optional(),
  })
  .meta({ id: "App" });

export const appListSchema = z.object({ apps: z.array(appViewSchema) }).meta({ id: "AppList" });

export type DomainView = z.output<typeof domainViewSchema>;
export type AppView = z.output<typeof appViewSchema>;
