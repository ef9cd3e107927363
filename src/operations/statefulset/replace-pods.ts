// Lets a corrected pod template take effect before the cluster has formed. Kubernetes updates the
// next pod only when the previous one is ready, and no pod is ready until all of them run.

import type { KubernetesApi } from "./kubernetes-api.ts";
import { maxPods, ordinalsOf } from "./pod-names.ts";

/**
 * Deletes the pods that are outdated and not ready, and yields their names. It never touches a
 * cluster that has formed, where an update must stop at the first pod that fails.
 */
export async function* replacePods(api: KubernetesApi): AsyncGenerator<string> {
  const revision = await api.updateRevision();
  for (const ordinal of ordinalsOf(maxPods)) {
    const pod = await api.readPod(ordinal);
    if (pod === undefined || pod.isReady || pod.revision === revision) continue;
    const { clusterId, isForming } = await api.readRecord();
    if (clusterId !== undefined && !isForming) return;
    await api.deletePod(pod);
    yield pod.name;
  }
}
