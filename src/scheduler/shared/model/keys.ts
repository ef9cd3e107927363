// The names of all keys that the scheduler uses. docs/internals/scheduler-keys.md lists the writer and
// contents of each.

const root = "scheduler/";

/** The key prefix of each kind of record. Each ends in "/". */
export const prefixes = {
  all: root,
  workers: `${root}workers/`,
  revisions: `${root}revisions/`,
  deployments: `${root}deployments/`,
  agents: `${root}agents/`,
  accesses: `${root}accesses/`,
  drains: `${root}drains/`,
  data: `${root}data/`,
  backups: `${root}backups/`,
  claims: `${root}claims/`,
  orders: `${root}orders/`,
  states: `${root}states/`,
  endpoints: `${root}endpoints/`,
  listeners: `${root}listeners/`,
  results: `${root}results/`,
  schedules: `${root}schedules/`,
  setbacks: `${root}setbacks/`,
  outages: `${root}outages/`,
  events: `${root}events/`,
  webhooks: `${root}webhooks/`,
  alerts: `${root}alerts/`,
  openAlerts: `${root}open-alerts/`,
  logRequests: `${root}log-requests/`,
  usageRequests: `${root}usage-requests/`,
  signalRequests: `${root}signal-requests/`,
  eraseRequests: `${root}erase-requests/`,
  consoleRequests: `${root}console-requests/`,
  /**
   * Log data is outside `root`, so that the planner and Transfers, which watch that prefix, do not
   * receive it.
   */
  logChunks: "scheduler-logs/",
  tails: "scheduler-logs/tails/",
  /** Artifacts are outside `root` for the same reason. */
  artifacts: "scheduler-artifacts/records/",
  artifactChunks: "scheduler-artifacts/chunks/",
  chunkIndex: "scheduler-artifacts/index/",
  doors: "scheduler-doors/agents/",
  /** These hold private keys, so readers of `root` must not see them. */
  certificates: "scheduler-doors/certificates/",
} as const;

/**
 * Name of the planner election. It uses the client's election recipe, so candidates' keys are under
 * "scheduler/planner/".
 */
export const plannerElection = `${root}planner`;

export const tokenKeys = {
  records: `${root}tokens/`,
  /**
   * See token-marks.ts. These sort before the revisions and secrets, so a copy of the store that is
   * written in key order has no value that seems older than its mark.
   */
  marks: `${root}isolated/`,
  addressFence: `${root}address-fence`,
  /** This holds a private key, so readers of `root` must not see it. No worker has this name. */
  identity: "secrets/.transfer/identity",
} as const;

export const serverKeys = {
  records: `${root}servers/`,
  /** The name of the lock that serializes changes of the servers and their members. */
  lock: "scheduler-servers",
  /** The passwords and the certificate authority that a joining server receives. */
  credentials: "secrets/.cluster/credentials",
} as const;

/** Suffix of the key of a compressed chunk. */
export const gzipSuffix = ".gz";

export const keys = {
  worker: (name: string) => `${prefixes.workers}${name}`,
  revision: (name: string, generation: number) =>
    `${prefixes.revisions}${name}/${padded(generation)}`,
  deployment: (name: string) => `${prefixes.deployments}${name}`,
  agent: (name: string) => `${prefixes.agents}${name}`,
  access: (agent: string) => `${prefixes.accesses}${agent}`,
  drain: (agent: string) => `${prefixes.drains}${agent}`,
  data: (worker: string) => `${prefixes.data}${worker}`,
  backup: (agent: string) => `${prefixes.backups}${agent}`,
  claim: (worker: string, slot: string) => `${prefixes.claims}${worker}/${slot}`,
  order: (agent: string, worker: string, slot: string) =>
    `${prefixes.orders}${agent}/${worker}/${slot}`,
  state: (agent: string, worker: string, slot: string) =>
    `${prefixes.states}${agent}/${worker}/${slot}`,
  endpoint: (agent: string, worker: string, slot: string) =>
    `${prefixes.endpoints}${agent}/${worker}/${slot}`,
  listener: (worker: string, agent: string) => `${prefixes.listeners}${worker}/${agent}`,
  door: (agent: string) => `${prefixes.doors}${agent}`,
  certificate: (authority: string, name: string) => `${prefixes.certificates}${authority}/${name}`,
  /** Each generation has its own key, so that running a job again keeps its earlier results. */
  result: (worker: string, slot: string, generation: number) =>
    `${prefixes.results}${worker}/${slot}/${padded(generation)}`,
  schedule: (worker: string) => `${prefixes.schedules}${worker}`,
  setback: (worker: string, slot: string) => `${prefixes.setbacks}${worker}/${slot}`,
  outage: (worker: string) => `${prefixes.outages}${worker}`,
  /** Event keys sort by time. `unique` distinguishes events within one millisecond. */
  event: (at: number, unique: string) =>
    `${prefixes.events}${String(at).padStart(14, "0")}-${unique}`,
  commitFence: `${root}commit-fence`,
  webhook: `${prefixes.webhooks}default`,
  /** `unique` distinguishes alerts within one millisecond. */
  alert: (at: number, unique: string) =>
    `${prefixes.alerts}${String(at).padStart(14, "0")}-${unique}`,
  /** `subject` is a worker or an agent. Only the alerts of a service's instances have a slot. */
  openAlert: (topic: string, subject: string, slot = "all") =>
    `${prefixes.openAlerts}${topic}/${subject}/${slot}`,
  logRequest: (agent: string, id: string) => `${prefixes.logRequests}${agent}/${id}`,
  tail: (worker: string, slot: string, agent: string) =>
    `${prefixes.tails}${worker}/${slot}/${agent}`,
  usageRequest: (agent: string, id: string) => `${prefixes.usageRequests}${agent}/${id}`,
  signalRequest: (agent: string, id: string) => `${prefixes.signalRequests}${agent}/${id}`,
  eraseRequest: (agent: string, id: string) => `${prefixes.eraseRequests}${agent}/${id}`,
  consoleRequest: (agent: string, id: string) => `${prefixes.consoleRequests}${agent}/${id}`,
  /**
   * One chunk of a response, up to 64 KiB. An empty chunk marks the end. The reader deletes each
   * chunk, and at most four exist at a time.
   */
  logChunk: (id: string, number: number) => `${prefixes.logChunks}${id}/${padded(number)}`,
  artifact: (sha256: string) => `${prefixes.artifacts}${sha256}`,
  /** The manifest takes the place of the first chunk, so that earlier releases delete it too. */
  manifest: (sha256: string) => `${prefixes.artifactChunks}${sha256}/${padded(0)}`,
  sharedChunk: (id: string) => `${prefixes.artifactChunks}${id}`,
  chunkIndex: (id: string) => `${prefixes.chunkIndex}${id}`,
  uploadFence: "scheduler-artifacts/fence",
  artifactChunk: (sha256: string, number: number) =>
    `${prefixes.artifactChunks}${sha256}/${padded(number)}`,
} as const;

/** Pads a number with zeros, so that keys sort numerically. */
function padded(number: number): string {
  return String(number).padStart(10, "0");
}
