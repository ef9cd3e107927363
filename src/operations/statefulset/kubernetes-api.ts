// Reads a StatefulSet with its pods and claims, and keeps the cluster record, through the Kubernetes
// API with the pod's service account. A few requests do not justify the official client.

import { readFile } from "node:fs/promises";
import { request } from "node:https";
import { join } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type HttpReply, httpExchange } from "../../io/net/http-exchange.ts";

/** The ConfigMap that outlives the volumes and names the StatefulSet's only cluster. */
export interface ClusterRecord {
  readonly clusterId: bigint | undefined;
  /** True from the founding until every pod has been a voter for the first time. */
  readonly isForming?: boolean;
  /** The pod that an operator has chosen to continue the cluster alone at its next start. */
  readonly recoverFrom: string | undefined;
  /** Changes with every write. */
  readonly version: string;
}

/** Each method rejects if the API server does not reply in time or refuses the request. */
export interface ControlPlane {
  replicas(): Promise<number>;
  /** Resolves to true if the PersistentVolumeClaim exists and a volume is assigned to it. */
  hasVolume(claim: string): Promise<boolean>;
  readRecord(): Promise<ClusterRecord>;
  /** Replaces the record. Rejects if it has changed since `record.version`. */
  writeRecord(record: ClusterRecord): Promise<void>;
}

export interface KubernetesApiOptions {
  readonly host: string;
  readonly port: number;
  /** The directory with the files `token`, `ca.crt` and `namespace`. */
  readonly accountDir: string;
  readonly statefulSet: string;
  readonly configMap: string;
  readonly timeoutMs: number;
}

export interface Pod {
  readonly name: string;
  readonly uid: string;
  readonly revision: string | undefined;
  readonly isReady: boolean;
}

interface ApiObject {
  readonly message?: string;
  readonly metadata: {
    readonly resourceVersion: string;
    readonly uid: string;
    readonly generation?: number;
    readonly labels?: Readonly<Record<string, string>>;
  };
  readonly status: {
    readonly observedGeneration?: number;
    readonly updateRevision: string;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
  };
  readonly spec: { readonly replicas?: number; readonly volumeName?: string };
  readonly data?: Readonly<Record<string, string | undefined>>;
}

/** A ConfigMap holds at most 1 MiB. */
const maxReplyBytes = 2 * 1024 * 1024;
const tooLargeText = `the reply exceeds ${maxReplyBytes} bytes`;

export class KubernetesApi implements ControlPlane {
  readonly #options: KubernetesApiOptions;

  constructor(options: KubernetesApiOptions) {
    this.#options = options;
  }

  async replicas(): Promise<number> {
    const resource = `statefulsets/${encodeURIComponent(this.#options.statefulSet)}/scale`;
    // The API omits a count of zero.
    return (await this.#call("apis/apps/v1", resource)).spec.replicas ?? 0;
  }

  async hasVolume(claim: string): Promise<boolean> {
    const resource = `persistentvolumeclaims/${encodeURIComponent(claim)}`;
    return Boolean((await this.#call("api/v1", resource).catch(ignoreGone))?.spec.volumeName);
  }

  /** Resolves to the revision of the current pod template. Rejects if it has none yet. */
  async updateRevision(): Promise<string> {
    const resource = `statefulsets/${encodeURIComponent(this.#options.statefulSet)}`;
    const { metadata, status } = await this.#call("apis/apps/v1", resource);
    if (status.observedGeneration === metadata.generation) return status.updateRevision;
    const text = `Cannot find the outdated pods: Kubernetes has not processed the change to ${resource} yet. Try again.`;
    throw new StatusError(Status.UNAVAILABLE, text);
  }

  async readPod(ordinal: number): Promise<Pod | undefined> {
    const name = `${encodeURIComponent(this.#options.statefulSet)}-${ordinal}`;
    const pod = await this.#call("api/v1", `pods/${name}`).catch(ignoreGone);
    if (pod === undefined) return undefined;
    const { uid, labels } = pod.metadata;
    const isReady = pod.status.conditions?.find(({ type }) => type === "Ready")?.status === "True";
    return { name, uid, revision: labels?.["controller-revision-hash"], isReady };
  }

  /** Does nothing if the pod is gone or another one has taken its name. */
  async deletePod({ name, uid }: Pod): Promise<void> {
    const options = { preconditions: { uid } };
    await this.#call("api/v1", `pods/${name}`, "DELETE", options).catch(ignoreGone);
  }

  async readRecord(): Promise<ClusterRecord> {
    const { metadata, data = {} } = await this.#call("api/v1", this.#recordResource);
    const id = data.clusterId?.trim() || undefined;
    if (id !== undefined && !/^[0-9a-f]{1,16}$/i.test(id)) {
      const text = `Cannot use the ConfigMap ${this.#options.configMap}: its clusterId is not a hexadecimal id. Correct or remove that key.`;
      throw new StatusError(Status.FAILED_PRECONDITION, text);
    }
    return {
      clusterId: id === undefined ? undefined : BigInt(`0x${id}`),
      isForming: data.forming === "true",
      recoverFrom: data.recoverFrom?.trim() || undefined,
      version: metadata.resourceVersion,
    };
  }

  async writeRecord({ clusterId, isForming, recoverFrom, version }: ClusterRecord): Promise<void> {
    // In a merge patch, null deletes a key, and the resource version is a precondition.
    const forming = isForming ? "true" : null;
    await this.#call("api/v1", this.#recordResource, "PATCH", {
      metadata: { resourceVersion: version },
      data: {
        clusterId: clusterId?.toString(16) ?? null,
        forming,
        recoverFrom: recoverFrom ?? null,
      },
    });
  }

  get #recordResource(): string {
    return `configmaps/${encodeURIComponent(this.#options.configMap)}`;
  }

  async #call(group: string, resource: string, method = "GET", json?: object): Promise<ApiObject> {
    const { host, port, accountDir, timeoutMs } = this.#options;
    const signal = AbortSignal.timeout(timeoutMs);
    try {
      // The kubelet rotates the token, so the files are read for every request.
      const read = async (name: string) => (await readFile(join(accountDir, name), "utf8")).trim();
      const [token, ca, namespace] = await Promise.all(["token", "ca.crt", "namespace"].map(read));
      const path = `/${group}/namespaces/${namespace}/${resource}`;
      const body = json && JSON.stringify(json);
      const headers = {
        authorization: `Bearer ${token}`,
        accept: "application/json",
        "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
        "content-length": Buffer.byteLength(body ?? ""),
      };
      const opened = request({ host, port, path, method, headers, ca, signal });
      return parseReply(await httpExchange(opened, { body, maxReplyBytes, tooLargeText }));
    } catch (error) {
      const cause = signal.aborted ? `no reply from ${host} in ${timeoutMs} ms` : errorText(error);
      const text = `Cannot ${json ? "update" : "read"} ${resource} in the Kubernetes API: ${cause}`;
      throw new StatusError(Status.UNAVAILABLE, text, { cause: error });
    }
  }
}

/** The object does not exist, or is no longer the one that a precondition names. */
class GoneError extends Error {}

function ignoreGone(error: Error): undefined {
  if (!(error.cause instanceof GoneError)) throw error;
}

function parseReply({ status, body }: HttpReply): ApiObject {
  const text = body.toString();
  if (status === 200) return JSON.parse(text) as ApiObject;
  const message = text.startsWith("{") ? (JSON.parse(text) as ApiObject).message : undefined;
  const cause = `status ${status}: ${message ?? text.slice(0, 200).trim()}`;
  throw status === 404 || status === 409 ? new GoneError(cause) : new Error(cause);
}
