// Generates docs/reference/metrics.md from the metrics that the components register.
import { backupMetrics } from "../../dist/src/operations/backup/backup-metrics.js";
import { code, list, sentence } from "./markdown.mjs";
import { libraryFamilies, serverFamilies } from "./metric-families.mjs";

/** A member's metric is listed in the first section whose pattern matches its name. */
const memberSections = [
  ["Server and Raft", /^etcd_(debugging_)?(server|cluster|auth)_/],
  ["Keys, watches and leases", /^etcd_(debugging_)?(mvcc|lease)_/],
  ["Disk and snapshots", /^etcd_(debugging_)?(disk|snap)_/],
  ["Damage, repair and scrubbing", /^portal_(damage|repair|scrub)/],
  ["Network and gRPC", /^(etcd_network|grpc)_/],
  ["Process and runtime", /^(process|os|nodejs|go|promhttp)_/],
  ["Other", /./],
];

export async function blocks() {
  const { member, proxy } = await serverFamilies();
  const { micro, groupcache } = libraryFamilies();
  const isPlaceholder = ({ help }) => /^Always (zero|empty)/.test(help);
  const sectionOf = ({ name }) => memberSections.find(([, pattern]) => pattern.test(name))[0];
  const live = member.filter((family) => !isPlaceholder(family));
  const ownOfProxy = proxy.filter(({ name }) => name.startsWith("etcd_grpc_proxy_"));
  const shared = proxy.filter((family) => !ownOfProxy.includes(family));
  const sharedPrefixes = new Set(shared.map(({ name }) => code(name.replace(/_.*/, "_*"))));
  return [
    "# Metrics",
    "This page lists every Prometheus metric except [the scheduler's](rest.md#metrics). [Monitoring](../operate/monitoring.md) explains which ones to alert on.",
    "## Member",
    "A member serves these metrics at `/metrics`. A metric with labels appears once it has a sample.",
    ...memberSections.flatMap(([title]) => {
      const families = live.filter((family) => sectionOf(family) === title);
      return families.length === 0 ? [] : [`### ${title}`, familyList(families)];
    }),
    "### Placeholders",
    "These metrics never change. They exist so that dashboards and alerts written for etcd find their series.",
    familyList(member.filter(isPlaceholder)),
    "## gRPC proxy",
    `The proxy relays a member's metrics at \`/metrics\` and serves its own at \`/proxy/metrics\`. Those are the metrics below, and the\nproxy's own ${[...sharedPrefixes].join(", ")} counters and gauges.`,
    familyList(ownOfProxy),
    "## Backups",
    "[`portal backup --every`](../operate/backup.md#monitor-backups) serves these metrics at the address in `--listen-metrics`.",
    familyList(
      backupMetrics(() => ({}))
        .families()
        .map((family) => ({ ...family, labels: [] })),
    ),
    "## Service toolkit",
    "The `metrics()` middleware of [`portal-kv/micro`](../libraries/toolkit.md) adds these metrics to a prom-client registry.",
    familyList(micro),
    "## Shared cache",
    "[`portal-kv/groupcache`](../libraries/cache.md) adds these metrics to a prom-client registry.",
    familyList(groupcache),
  ];
}

function familyList(families) {
  const items = families
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, type, labels, help }) => {
      const series = labels.length === 0 ? name : `${name}{${labels.join(",")}}`;
      return `${code(series)} (${type}): ${sentence(help)}`;
    });
  return list(items);
}
