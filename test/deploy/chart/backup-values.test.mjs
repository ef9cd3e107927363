// Checks what the backup and restore values render to.
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { useFolder } from "../../support/hooks.mjs";
import { chart, offlineHelm, releasedChart } from "./helm.mjs";

const restoring = { replicas: 1, restore: { enabled: true } };
const backup = {
  enabled: true,
  s3: {
    url: "s3://bucket",
    region: "eu-west-1",
    endpoint: "https://s3.invalid",
    stsEndpoint: "https://sts.invalid",
    addressingStyle: "virtual",
    sse: "aws:kms",
    sseKmsKeyId: "alias/backups",
    secretName: "keys",
    caSecretName: "own-ca",
  },
  scratch: { size: "5Gi", storageClass: "fast" },
  serviceAccountName: "archivist",
  podLabels: { identity: "true" },
  podAnnotations: { role: "archive" },
  extraEnv: [
    { name: "HTTPS_PROXY", value: "http://proxy.invalid" },
    { name: "AWS_REGION", value: "eu-north-1" },
  ],
  resources: { limits: { memory: "3Gi" } },
};

/** Returns the settings with which a workload's first container reaches the backups. */
function accessOf(workload) {
  const { metadata, spec } = workload.spec.template;
  const [{ env, envFrom, resources, volumeMounts }] = spec.initContainers ?? spec.containers;
  return {
    account: spec.serviceAccountName,
    labels: Object.keys(metadata.labels),
    annotations: metadata.annotations,
    env: env.flatMap(({ name, value }) => (value ? `${name}=${value}` : [])),
    envFrom,
    resources,
    mounts: volumeMounts.filter(({ name }) => name !== "data"),
    volumes: spec.volumes,
  };
}

const flagsOf = (find) =>
  find("Deployment").spec.template.spec.containers[0].command.filter((word) =>
    /^--(keep|test)/.test(word),
  );

const folder = useFolder("chart");
const { render } = offlineHelm(folder);

test("gives a restore the identity and settings of the backups", () => {
  for (const values of [{ backup }, { backup: { ...backup, s3: {}, scratch: {} } }]) {
    const access = accessOf(render(values)("Deployment"));
    assert.deepEqual(accessOf(render({ ...values, ...restoring })("StatefulSet")), access);
    assert.deepEqual([access.account, access.annotations], ["archivist", { role: "archive" }]);
    assert.ok(access.labels.includes("identity"));
  }
  const member = accessOf(render({ backup })("StatefulSet"));
  assert.deepEqual([member.account, member.annotations], ["portal", {}]);
});

test("binds the members' role to the default account only if a restore needs it", () => {
  const accountsOf = (s3, values) =>
    render({ backup: { s3 }, ...values })("RoleBinding").subjects.map(({ name }) => name);
  assert.deepEqual(accountsOf({ url: "s3://a" }, restoring), ["portal", "default"]);
  assert.deepEqual(accountsOf({ url: "s3://a", secretName: "keys" }, restoring), ["portal"]);
  assert.deepEqual(accountsOf({}, restoring), ["portal"]);
  assert.deepEqual(accountsOf({ url: "s3://a" }, {}), ["portal"]);
});

test("sets each S3 variable once, and none that redirects STS", () => {
  const { env, mounts, volumes } = accessOf(render({ backup })("Deployment"));
  const pathOf = (test) => mounts.find(({ name }) => name === volumes.find(test).name).mountPath;
  assert.deepEqual(env.sort(), [
    "AWS_ENDPOINT_URL_S3=https://s3.invalid",
    "AWS_ENDPOINT_URL_STS=https://sts.invalid",
    "AWS_REGION=eu-north-1",
    "HTTPS_PROXY=http://proxy.invalid",
    `NODE_EXTRA_CA_CERTS=${pathOf(({ secret }) => secret?.secretName === "own-ca")}/ca.crt`,
    "PORTAL_S3_ADDRESSING_STYLE=virtual",
    "PORTAL_S3_SSE=aws:kms",
    "PORTAL_S3_SSE_KMS_KEY_ID=alias/backups",
    `TMPDIR=${pathOf(({ ephemeral }) => ephemeral)}`,
  ]);
});

test("keeps backups by age, and tests them unless that is turned off", () => {
  const flags = (values) => flagsOf(render({ backup: { enabled: true, ...values } }));
  assert.deepEqual(flags({ keep: 2 }), ["--keep=2", "--test-every=24h"]);
  assert.deepEqual(flags({ keepFor: "30d", test: { enabled: false } }), [
    "--keep=7",
    "--keep-for=30d",
  ]);
});

test("renders the same with the defaults of 0.2.0, as --reuse-values does", () => {
  const reusing = join(folder, "reusing-chart");
  cpSync(chart, reusing, { recursive: true });
  cpSync(join(releasedChart(folder), "values.yaml"), join(reusing, "values.yaml"));
  const usual = { backup: { enabled: true }, monitoring: { enabled: true } };
  const partial = { backup: { enabled: true, test: { every: "1h" }, scratch: { size: "1Gi" } } };
  for (const values of [usual, partial, { ...restoring, backup: { s3: { url: "s3://a" } } }]) {
    const kinds = ["StatefulSet", "Deployment", "RoleBinding", "PrometheusRule"];
    assert.deepEqual(kinds.map(render(values, reusing)), kinds.map(render(values)));
  }
});
