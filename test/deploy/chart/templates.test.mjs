// Lints the chart, and checks what its values render to.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { parse } from "yaml";
import { root } from "../../../tools/support.mjs";
import { useFolder } from "../../support/hooks.mjs";
import { chart, offlineHelm } from "./helm.mjs";

const refusals = [
  [{ replicas: 0 }, /replicas.*minimum/],
  [{ replicas: "three" }, /replicas.*want integer/],
  [{ replicaCount: 3 }, /replicaCount.*not allowed/],
  [{ persistence: { size: "8 GB" } }, /persistence\/size/],
  [{ auth: { secretName: "a\nb: c" } }, /auth\/secretName/],
  [{ backup: { every: "*/5 * * * *" } }, /backup\/every/],
  [{ backup: { s3: { url: "bucket/prefix" } } }, /backup\/s3\/url/],
  [{ backup: { s3: { region: "eu-west-1" } } }, /Set backup.s3.url/],
  [{ backup: { s3: { sse: "AES256" } } }, /Set backup.s3.url/],
  [{ backup: { s3: { url: "s3://a", sse: "AES256", sseKmsKeyId: "k" } } }, /Set backup.s3.sse/],
  [{ backup: { s3: { url: "s3://a", addressingStyle: "host" } } }, /addressingStyle/],
  [{ backup: { keepFor: "30" } }, /backup\/keepFor/],
  [{ backup: { scratch: { storageClass: "fast" } } }, /Set backup.scratch.size/],
  [{ backup: { podLabels: { "app.kubernetes.io/component": "x" } } }, /podLabels cannot set/],
  [{ tls: { client: { requireCertificate: true } } }, /Set tls.client.secretName/],
  [{ restore: { enabled: true } }, /Set replicas=1/],
  [{ extraArgs: ["--force-new-cluster"] }, /cannot set --force-new-cluster/],
  [{ podLabels: { "app.kubernetes.io/name": "x" } }, /podLabels cannot set/],
];

const { helm, render } = offlineHelm(useFolder("chart"));

test("passes helm lint, and has the package's version", () => {
  for (const values of [{}, { backup: { enabled: true }, monitoring: { enabled: true } }]) {
    const { status, stdout } = helm(["lint", "--strict", chart], values);
    assert.equal(status, 0, stdout);
  }
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  assert.equal(parse(readFileSync(join(chart, "Chart.yaml"), "utf8")).appVersion, version);
});

test("refuses bad values and names them", () => {
  for (const [values, message] of refusals)
    assert.match(helm(["template", "portal", chart], values).stderr, message);
  assert.match(helm(["template", "a.b", chart], {}).stderr, /Set fullnameOverride/);
});

test("passes users' text on unchanged", () => {
  const text = `a: "b" #c\n- 'd' {{ .e }} \\ $(POD_NAME) 日本`;
  const escaped = text.replace("$", () => "$$");
  const find = render({
    fullnameOverride: "true",
    podAnnotations: { note: text },
    podLabels: { 1: "no" },
    extraArgs: [`--log-outputs=${text}`],
    backup: { enabled: true, s3: { url: "s3://bucket/a: #$(HOME)", secretName: "123" } },
  });
  const { metadata, spec } = find("StatefulSet").spec.template;
  assert.equal(find("StatefulSet").metadata.name, "true");
  assert.deepEqual([metadata.annotations.note, metadata.labels[1]], [text, "no"]);
  assert.equal(spec.containers[0].command.at(-1), `--log-outputs=${escaped}`);
  const [backup] = find("Deployment").spec.template.spec.containers;
  assert.equal(backup.command[2], "s3://bucket/a: #$$(HOME)");
  assert.deepEqual(backup.envFrom, [{ secretRef: { name: "123" } }]);
  assert.equal(find("PersistentVolumeClaim"), undefined);
});

test("spreads the members and limits their disruption", () => {
  const find = render({ antiAffinity: { mode: "hard" } });
  const { selector, template } = find("StatefulSet").spec;
  assert.deepEqual(template.spec.affinity.podAntiAffinity, {
    requiredDuringSchedulingIgnoredDuringExecution: [
      { labelSelector: selector, topologyKey: "kubernetes.io/hostname" },
    ],
  });
  assert.deepEqual(find("PodDisruptionBudget").spec, { maxUnavailable: 1, selector });
});
