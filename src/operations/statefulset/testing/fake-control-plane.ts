// An in-memory stand-in for the Kubernetes API, with the same compare-and-swap rule for the record.

import type { ClusterRecord, ControlPlane } from "../kubernetes-api.ts";

export class FakeControlPlane implements ControlPlane {
  count = 0;
  record: ClusterRecord = { clusterId: undefined, recoverFrom: undefined, version: "0" };
  /** The claims that have a volume. */
  claims = new Set<string>();
  isDown = false;
  /** If set, the next write takes effect but its reply is lost. */
  losesNextReply = false;

  async replicas(): Promise<number> {
    this.#checkUp();
    return this.count;
  }

  async hasVolume(claim: string): Promise<boolean> {
    this.#checkUp();
    return this.claims.has(claim);
  }

  async readRecord(): Promise<ClusterRecord> {
    this.#checkUp();
    return this.record;
  }

  async writeRecord(record: ClusterRecord): Promise<void> {
    this.#checkUp();
    if (record.version !== this.record.version) throw new Error("the record has changed");
    this.edit(record);
    if (!this.losesNextReply) return;
    this.losesNextReply = false;
    throw new Error("the reply was lost");
  }

  edit(fields: Partial<ClusterRecord>): void {
    this.record = { ...this.record, ...fields, version: String(Number(this.record.version) + 1) };
  }

  #checkUp(): void {
    if (this.isDown) throw new Error("the API server is down");
  }
}
