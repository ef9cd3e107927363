// Creates the certificates, the S3 server with TLS and the monitoring CRDs of a production release.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:https";
import { apply, eventually, kubectl, nodeAddress, s3 } from "../node/cluster.mjs";

/** Creates a certificate, and returns the files of a TLS Secret. The first one must be "ca". */
export function issue(name, names) {
  const key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2";
  const leaf = `-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=${names}`;
  const line = `req -x509 ${key} -subj /CN=${name} -keyout ${name}.key -out ${name}.crt`;
  execFileSync("openssl", (name === "ca" ? line : `${line} ${leaf}`).split(" "), { stdio: "pipe" });
  const read = (file) => readFileSync(file, "utf8");
  return {
    "tls.crt": read(`${name}.crt`),
    "tls.key": read(`${name}.key`),
    "ca.crt": read("ca.crt"),
  };
}

/** Serves the node's S3 over TLS, and resolves to the URL. A request hangs if `shouldHang()`. */
export async function startS3Proxy(shouldHang) {
  const { "tls.crt": cert, "tls.key": key } = issue("s3", `IP:${nodeAddress}`);
  const server = createServer({ cert, key }, (incoming, outgoing) => {
    if (shouldHang()) return;
    const { method, url: path, headers } = incoming;
    const forwarded = request(s3.endpoint, { method, path, headers }, (reply) =>
      reply.pipe(outgoing.writeHead(reply.statusCode, reply.headers)),
    );
    incoming.pipe(forwarded).on("error", () => outgoing.destroy());
  });
  await once(server.listen(0, nodeAddress).unref(), "listening");
  return `https://${nodeAddress}:${server.address().port}`;
}

/** These definitions accept any fields, unlike the Prometheus Operator's own. */
export async function defineMonitoringKinds() {
  const group = "monitoring.coreos.com";
  const openAPIV3Schema = { type: "object", "x-kubernetes-preserve-unknown-fields": true };
  const versions = [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema } }];
  for (const kind of ["ServiceMonitor", "PrometheusRule"]) {
    const plural = `${kind.toLowerCase()}s`;
    await apply({
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata: { name: `${plural}.${group}` },
      spec: { group, scope: "Namespaced", names: { kind, plural }, versions },
    });
    await eventually(() => kubectl("get", plural));
  }
}
