// The tests that `npm test` runs: those of every promise in the README, the static checks, and the
// unit tests of the store's deterministic core. Each entry is the start of a test file's path.

const promises = {
  "A member repairs itself, and a cluster fails over at once": [
    "test/readme/cluster.",
    "src/store/member/leadership/fast-failover.",
  ],
  "The tour starts Portal, writes, watches and deploys": ["test/readme/tour.", "test/start."],
  "Every acknowledged write is durable": ["test/cluster/kill."],
  "The store embeds in Node, and the packed tarball runs the tour's programs": [
    "src/portal.",
    "test/package.",
  ],
  "A schema checks typed values, and updates lose no concurrent change": [
    "src/client/typed/typed-keys.",
    "src/client/typed/merge.",
    "src/client/kv/update.member.",
  ],
  "Watches miss no change": ["src/client/watch/"],
  "Locks and elections have one holder": ["src/client/recipes/"],
  "etcd's clients work unchanged": ["src/store/server/member-auth.", "src/cli/etcd-tools."],
  "etcd's flags, certificates and data carry over": [
    "src/store/config/flags/flag-table.",
    "src/store/server/client-tls.",
    "src/store/member/snapshot/adopt-etcd-data.test.",
  ],
  "The native protocol serves the same store": ["src/store/server/native/native-client."],
  "A snapshot restores the store": ["src/cli/backup/snapshot.member."],
  "One command restores a server from its backup": ["src/operations/server-backup/restore-server."],
  "The scheduler replaces pm2": ["test/coming-from."],
  "The dashboard shows the cluster and its keys": [
    "test/dashboard/first-page.",
    "src/dashboard/server/key-routes.",
  ],
  "A deploy fails no request, and broken code is rolled back": ["test/scheduler/deploy.process."],
  "A deploy token is limited to its apps": ["src/scheduler/transfer/tokens/write-rules."],
  "The libraries serve calls and cache values": [
    "src/micro/service/service.test.",
    "src/groupcache/consistency.",
    "src/rpc/grpc-js/parity.",
  ],
};

const staticChecks = [
  "tools/source-checks.",
  "tools/docs/",
  "tools/test/quick-set.",
  "test/architecture.",
  "test/links.",
  "test/promises.",
  "test/translations.",
];

const core = ["raft", "wal", "mvcc", "lease", "auth"].map((name) => `src/store/${name}/`);

export const quickSet = [...Object.values(promises).flat(), ...staticChecks, ...core];

export function isQuick(path) {
  return quickSet.some((start) => path.startsWith(start));
}
