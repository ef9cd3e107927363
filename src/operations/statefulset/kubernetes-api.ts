// Reads the StatefulSet's size and claims, and keeps the cluster record, through the Kubernetes API
// with the pod's service account. Four requests do not justify the official client's dependencies.

import { readFile } from "node:fs/promises";
import { request } from "node:https";
import { join } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type HttpReply, httpExchange } from "../../io/net/http-exchange.ts";

/** The ConfigMap that outlives the volumes and names the StatefulSet's only cluster. */
export interface ClusterRecord {
  readonly clusterId: bigint | undefined;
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

interface ApiObject {
  readonly message?: string;
  readonly metadata: { readonly resourceVersion: string };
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
    try {
      return Boolean((await this.#call("api/v1", resource)).spec.volumeName);
    } catch (error) {
      if ((error as Error).cause instanceof NotFoundError) return false;
      throw error;
    }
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
      recoverFrom: data.recoverFrom?.trim() || undefined,
      version: metadata.resourceVersion,
    };
  }

  async writeRecord({ clusterId, recoverFrom, version }: ClusterRecord): Promise<void> {
    // In a merge patch, null deletes a key, and the resource version is a precondition.
    await this.#call("api/v1", this.#recordResource, {
      metadata: { resourceVersion: version },
      data: { clusterId: clusterId?.toString(16) ?? null, recoverFrom: recoverFrom ?? null },
    });
  }

  get #recordResource(): string {
    return `configmaps/${encodeURIComponent(this.#options.configMap)}`;
  }

  async #call(group: string, resource: string, patch?: object): Promise<ApiObject> {
    const { host, port, accountDir, timeoutMs } = this.#options;
    const signal = AbortSignal.timeout(timeoutMs);
    try {
      // The kubelet rotates the token, so the files are read for every request.
      const read = async (name: string) => (await readFile(join(accountDir, name), "utf8")).trim();
      const [token, ca, namespace] = await Promise.all(["token", "ca.crt", "namespace"].map(read));
      const path = `/${group}/namespaces/${namespace}/${resource}`;
      const headers = {
        authorization: `Bearer ${token}`,
        accept: "application/json",
        ...(patch && { "content-type": "application/merge-patch+json" }),
      };
      const method = patch ? "PATCH" : "GET";
      const opened = request({ host, port, path, method, headers, ca, signal });
      const body = patch && JSON.stringify(patch);
      return parseReply(await httpExchange(opened, { body, maxReplyBytes, tooLargeText }));
    } catch (error) {
      const cause = signal.aborted ? `no reply from ${host} in ${timeoutMs} ms` : errorText(error);
      const text = `Cannot ${patch ? "update" : "read"} ${resource} in the Kubernetes API: ${cause}`;
      throw new StatusError(Status.UNAVAILABLE, text, { cause: error });
    }
  }
}

class NotFoundError extends Error {}

function parseReply({ status, body }: HttpReply): ApiObject {
  const text = body.toString();
  if (status === 200) return JSON.parse(text) as ApiObject;
  const message = text.startsWith("{") ? (JSON.parse(text) as ApiObject).message : undefined;
  const cause = `status ${status}: ${message ?? text.slice(0, 200).trim()}`;
  throw status === 404 ? new NotFoundError(cause) : new Error(cause);
}
