// Makes wrong installs and corrects them with `helm upgrade` alone, and upgrades a released chart.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { parse, stringify } from "yaml";
import { apply, eventually, get } from "../node/cluster.mjs";
import { releasedChart } from "./helm.mjs";
import { Release } from "./release.mjs";

const wrongImage = "--set image.repository=localhost/mistyped";
const wrongDomain = "--set clusterDomain=wrong.invalid";
/** A member reads this key only after it has recorded the cluster. */
const wrongKey = `--set-json 'extraArgs=["--auth-token=jwt,sign-method=RS256,priv-key=/missing"]'`;
const three = new Release("three");

/** With this gate, Kubernetes updates no pod at all while one is not ready. */
async function enableMaxUnavailable() {
  const flag = "--feature-gates=MaxUnavailableStatefulSet=true";
  const path = "/etc/kubernetes/manifests/kube-controller-manager.yaml";
  const manifest = parse(readFileSync(path, "utf8"));
  manifest.spec.containers[0].command.push(flag);
  writeFileSync(path, stringify(manifest));
  await eventually(async () => {
    const { items } = await get(
      "pods",
      "-n",
      "kube-system",
      "-l",
      "component=kube-controller-manager",
    );
    assert.ok(items[0].spec.containers[0].command.includes(flag));
    assert.ok(items[0].status.containerStatuses[0].ready);
  });
}

export const steps = {
  async "corrects a wrong image, Secret, request, domain and flag with helm upgrade"() {
    await three.prepare();
    await three.sh("kubectl create secret generic garbage --from-literal=tls.crt=garbage");
    const mistakes = [
      wrongImage,
      "--set auth.secretName=missing",
      "--set tls.peer.secretName=garbage",
      "--set resources.requests.cpu=1000",
      wrongDomain,
      wrongKey,
    ];
    for (const mistake of mistakes) {
      await three.deploy(mistake);
      await three.updated(3, []);
    }
    await eventually(async () => assert.equal((await three.record()).forming, "true"));
    const { clusterId } = await three.record();
    await eventually(async () =>
      assert.match(await three.sh("kubectl get pod portal-0"), /CrashLoopBackOff/),
    );
    // Helm 4's default strategy gives up as soon as it sees a crash loop, even in an outdated pod.
    await three.deploy("--wait=legacy");
    await three.updated(3);
    await eventually(async () => assert.deepEqual(await three.record(), { clusterId }));
  },

  async "stops a wrong update of a formed cluster at the first pod"() {
    const uids = await three.uids();
    await three.deploy(wrongImage);
    await eventually(async () =>
      assert.match((await three.pods())[2].spec.containers[0].image, /mistyped/),
    );
    assert.deepEqual((await three.get("jobs")).items, []);
    for (const account of ["portal", "portal-rollout"])
      assert.equal(await three.isAllowed(account, "delete pod/portal-0"), false);
    await three.deploy();
    await three.updated(3);
    assert.deepEqual((await three.uids()).slice(0, 2), uids.slice(0, 2));
    await three.remove();
  },

  async "upgrades the chart of 0.2.0 with --reuse-values, and restores from its backup volume"() {
    const old = new Release("old");
    await old.prepare({ replicas: 1, backup: { enabled: true, every: "1s" } });
    await old.sh(`helm install portal "${releasedChart(process.cwd())}" -f values.yaml`);
    await old.updated(1);
    await old.logs("deployment/portal-backup", /Full backup/);
    await old.sh("helm upgrade portal deploy/helm/portal --reuse-values --wait");
    await old.updated(1);
    await old.sh("kubectl exec portal-0 -- portal put greeting upgraded");
    await old.logs("deployment/portal-backup", /Increment/);
    await old.sh("helm uninstall portal; kubectl delete pvc data-portal-0");
    await old.deploy("--set restore.enabled=true,backup.volume.directory=mistyped");
    await old.logs("portal-0 --container restore", /no full backup found/);
    await old.deploy("--set restore.enabled=true");
    await old.updated(1);
    assert.match(await old.sh("kubectl exec portal-0 -- portal get greeting"), /upgraded/);
    await old.remove();
  },

  async "corrects one replica under MaxUnavailableStatefulSet, but founds nothing beside a claim"() {
    await enableMaxUnavailable();
    const one = new Release("one");
    await one.prepare({ replicas: 1 });
    const resources = { requests: { storage: "1Gi" } };
    await apply({
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { name: "data-portal-8", namespace: "one" },
      spec: { accessModes: ["ReadWriteOnce"], resources, volumeName: "left-over" },
    });
    await one.deploy(wrongImage);
    await one.updated(1, []);
    await one.deploy(wrongDomain);
    await one.logs("portal-0", /may hold a cluster \(data-portal-8\)/);
    assert.deepEqual(await one.record(), {});
    await one.sh("kubectl delete pvc data-portal-8");
    // A single member needs no DNS, so it founds the cluster with the wrong domain.
    await one.updated(1);
    await one.deploy();
    await one.updated(1);
    assert.match(
      await one.sh("kubectl exec portal-0 -- portal member list"),
      /cluster\.local:2380/,
    );
    await one.remove();
  },
};
