// The names of all keys that the scheduler uses. docs/scheduler-keys.md says who writes what.

const root = "scheduler/";

/** Each ends in "/": a prefix of everything of its kind. */
export const prefixes = {
  all: root,
  workers: `${root}workers/`,
  revisions: `${root}revisions/`,
  deployments: `${root}deployments/`,
  agents: `${root}agents/`,
  accesses: `${root}accesses/`,
  drains: `${root}drains/`,
  claims: `${root}claims/`,
  orders: `${root}orders/`,
  states: `${root}states/`,
  results: `${root}results/`,
  schedules: `${root}schedules/`,
  setbacks: `${root}setbacks/`,
  events: `${root}events/`,
  logRequests: `${root}log-requests/`,
  usageRequests: `${root}usage-requests/`,
  /** Not below the others: who watches all of them (planner, Transfers) is not to get everybody's logs. */
  logChunks: "scheduler-logs/",
  tails: "scheduler-logs/tails/",
} as const;

/** The election of who plans, by the client's recipe: candidates' keys are under "scheduler/planner/". */
export const plannerElection = `${root}planner`;

/** Behind the key of a chunk that is compressed. */
export const gzipSuffix = ".gz";

export const keys = {
  worker: (name: string) => `${prefixes.workers}${name}`,
  revision: (name: string, generation: number) =>
    `${prefixes.revisions}${name}/${padded(generation)}`,
  deployment: (name: string) => `${prefixes.deployments}${name}`,
  agent: (name: string) => `${prefixes.agents}${name}`,
  access: (agent: string) => `${prefixes.accesses}${agent}`,
  drain: (agent: string) => `${prefixes.drains}${agent}`,
  claim: (worker: string, slot: string) => `${prefixes.claims}${worker}/${slot}`,
  order: (agent: string, worker: string, slot: string) =>
    `${prefixes.orders}${agent}/${worker}/${slot}`,
  state: (agent: string, worker: string, slot: string) =>
    `${prefixes.states}${agent}/${worker}/${slot}`,
  /** One for each generation, so that a job that is run again keeps what came of it before. */
  result: (worker: string, slot: string, generation: number) =>
    `${prefixes.results}${worker}/${slot}/${padded(generation)}`,
  schedule: (worker: string) => `${prefixes.schedules}${worker}`,
  setback: (worker: string, slot: string) => `${prefixes.setbacks}${worker}/${slot}`,
  /** In the order of time; `unique` keeps apart what happened in one millisecond. */
  event: (at: number, unique: string) =>
    `${prefixes.events}${String(at).padStart(14, "0")}-${unique}`,
  logRequest: (agent: string, id: string) => `${prefixes.logRequests}${agent}/${id}`,
  tail: (worker: string, slot: string, agent: string) =>
    `${prefixes.tails}${worker}/${slot}/${agent}`,
  usageRequest: (agent: string, id: string) => `${prefixes.usageRequests}${agent}/${id}`,
  /** Bytes of an answer, 64 KiB at most; an empty one is the end. Who reads deletes it; four may lie there at a time. */
  logChunk: (id: string, number: number) => `${prefixes.logChunks}${id}/${padded(number)}`,
} as const;

/** So that the order of keys is that of numbers. */
function padded(number: number): string {
  return String(number).padStart(10, "0");
}
