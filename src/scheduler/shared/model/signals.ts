// The signals that a user can send to a worker, and the result for each instance.

import { z } from "zod";
import { nameSchema, slotSchema } from "./names.ts";

export const signalSchema = z.enum([
  "SIGHUP",
  "SIGINT",
  "SIGQUIT",
  "SIGABRT",
  "SIGKILL",
  "SIGUSR1",
  "SIGUSR2",
  "SIGPIPE",
  "SIGALRM",
  "SIGTERM",
  "SIGCONT",
  "SIGSTOP",
  "SIGTSTP",
  "SIGTTIN",
  "SIGTTOU",
  "SIGURG",
  "SIGWINCH",
]);

export type SignalName = z.output<typeof signalSchema>;

/** The result of signalling one instance. */
export const deliverySchema = z.object({
  slot: slotSchema,
  agent: nameSchema,
  /** The processes that received the signal. */
  pids: z.array(z.number().int()),
  /** Why the signal was not sent, or may not have been. */
  problem: z.string().optional(),
});

export type Delivery = z.output<typeof deliverySchema>;

/** Other numbers differ between operating systems. */
const portableNumbers = new Map([
  ["1", "HUP"],
  ["2", "INT"],
  ["3", "QUIT"],
  ["6", "ABRT"],
  ["9", "KILL"],
  ["14", "ALRM"],
  ["15", "TERM"],
]);

/** Parses spellings such as "SIGHUP", "hup" and "1". */
export function parseSignal(text: string): SignalName | undefined {
  const name = portableNumbers.get(text) ?? text.toUpperCase().replace(/^SIG/, "");
  return signalSchema.safeParse(`SIG${name}`).data;
}
