// Builds and runs what is in deploy/, and backs up to an S3 server. Each part installs what it needs.
// The parts need Linux and root. See docs/internals/testing.md.
//
//     npm run test:deploy [-- [--download] [--except] PART ...]
import { runParts } from "../support/run-parts.mjs";

await runParts("deploy", {
  image: () => import("./image.mjs"),
  compose: () => import("./compose.mjs"),
  chart: () => import("./chart.mjs"),
  kubeadm: () => import("./kubeadm.mjs"),
  "control-planes": () => import("./control-planes.mjs"),
  debian: () => import("./debian.mjs"),
  site: () => import("./site.mjs"),
  restore: () => import("./restore.mjs"),
  "backup-programs": () => import("./backup-programs.mjs"),
  "restore-failures": () => import("./restore-failures.mjs"),
  cluster: () => import("./cluster.mjs"),
  "cluster-growth": () => import("./cluster-growth.mjs"),
  "cluster-recovery": () => import("./cluster-recovery.mjs"),
  django: () => import("./django.mjs"),
  released: () => import("./released.mjs"),
  traffic: () => import("./traffic.mjs"),
  "outages-2.6": async () => (await import("./outages.mjs")).withCaddy(),
  "outages-2.11": async () => (await import("./outages.mjs")).withCaddy("2.11.2"),
  shutdown: async () => (await import("./outages.mjs")).shutdown,
  memory: () => import("./memory.mjs"),
  s3: () => import("./s3.mjs"),
});
