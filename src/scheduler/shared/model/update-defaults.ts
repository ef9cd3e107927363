// The defaults of `update` that depend on a worker's other settings.
//
// `start-first` keeps a service available, because the old instances serve until the new ones are
// healthy. It also runs both at once, which a queue consumer, a scheduler such as Celery beat or a
// database may not tolerate. So only a process that receives traffic starts first.
//
// The first deploy of a single instance with kept data overrides this. See deploy-order.ts.

type UpdateOrder = "stop-first" | "start-first";

/** The fields of a specification through which a process receives traffic. */
interface Traffic {
  readonly site?: unknown;
  readonly expose?: unknown;
  readonly publish?: unknown;
}

interface RequestedUpdate {
  readonly order?: UpdateOrder | undefined;
  readonly rollBackWindowMs?: number | undefined;
}

/** The kind of request that describes a worker. */
export type SpecOrigin = "app" | "create" | "deploy" | "set" | "file";

/**
 * The fields that count as traffic in each kind of request. The released ones count fewer than an
 * app does. Counting more would make an unchanged worker file restart its worker, and overlap
 * instances that were never meant to. `set --port` is also how a program takes over its fixed port
 * as a stable address, for which the old instance has to stop first.
 */
const trafficFields: Readonly<Record<SpecOrigin, readonly (keyof Traffic)[]>> = {
  app: ["site", "expose", "publish"],
  create: ["site", "expose"],
  deploy: ["site", "expose"],
  set: ["site"],
  file: ["site"],
};

/** Fills in the order. By default, a site or app is rolled back if it crashes soon after an update. */
export function updateOf<Update extends RequestedUpdate>(
  spec: Traffic & { readonly update: Update; readonly processes?: unknown },
  origin?: SpecOrigin,
) {
  const { order = defaultUpdateOrder(spec, origin), ...rest } = spec.update;
  const hasWindow = spec.site || spec.processes;
  const window = hasWindow ? { rollBackWindowMs: spec.update.rollBackWindowMs ?? 600_000 } : {};
  return { order, ...rest, ...window };
}

/**
 * Returns the order for a request that names none. `before` is the specification that the request
 * edits, if any. It keeps its order unless the edit gives it a new kind of traffic.
 */
export function defaultUpdateOrder(
  spec: Traffic,
  origin: SpecOrigin = "app",
  before?: Traffic & { readonly update: { readonly order: UpdateOrder } },
): UpdateOrder {
  const gainsTraffic = trafficFields[origin].some((field) => spec[field] && !before?.[field]);
  return gainsTraffic ? "start-first" : (before?.update.order ?? "stop-first");
}
