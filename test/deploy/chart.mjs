// Lints and renders the Helm chart, tests its alerts, and then runs it on a Kubernetes node.
import { join } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { checkAlerts, promtool } from "./chart/alerts.mjs";
import { checkBackupValues } from "./chart/backup-values.mjs";
import { offlineHelm } from "./chart/helm.mjs";
import { checkTemplates } from "./chart/templates.mjs";
import { download as downloadNode, runOnNode } from "./node/node.mjs";

export function download() {
  needPackages({ openssl: "openssl" });
  promtool();
  return downloadNode();
}

export async function run({ checks, folder }) {
  const helm = offlineHelm(join(await download(), "helm"), folder);
  await checkTemplates(checks, helm);
  await checkBackupValues(checks, helm, folder);
  await checkAlerts(checks, helm, folder);
  await runOnNode({ checks, folder }, "chart", join(root, "test/deploy/chart/scenarios.mjs"));
}
