// The front doors of all machines, as one of them sees them. Each working door has a record on its
// agent's lease. The oldest one is the issuer, which orders the certificates. Two issuers at a time
// cost only an order, so this needs no fencing.
//
// A door is cut off if neither the store nor any other door answers. Visitors may still reach it,
// but it would answer them with errors. It then closes its ports, because browsers try the next
// address only if they cannot connect. It needs at least two other doors for that: a machine whose
// only peer is silent is more likely the survivor. It also stays open while any domain has a ready
// instance on this machine, because all other doors may be cut off too. The requests for the other
// domains then take a detour over the public network (see forwarder/detour.ts).

import type { HostPort } from "../../../base/text/address.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import { delay, waitAtMost } from "../../../io/time/delay.ts";
import { doorRecordSchema } from "../../shared/model/door-records.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { CommitFence } from "../../shared/store/commit-fence.ts";
import { recordOf, textOf } from "../../shared/store/record.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import { MachineProbe, type MachineProbeDependencies } from "../forwarder/machine-probe.ts";
import type { CaddyStorage } from "./caddy-storage.ts";
import { SharedCertificates } from "./shared-certificates.ts";

export interface DoorGroupDependencies extends StoreDependencies, MachineProbeDependencies {
  readonly storage: CaddyStorage;
  /** Called when `isCutOff` or a record has changed. */
  readonly onChange: () => void;
}

/** The front door must also work without the store, so it waits for no call longer than this. */
const storeTimeoutMs = 1_000;
const maxProbedDoors = 4;

export class DoorGroup {
  readonly agent: string;
  readonly certificates: SharedCertificates;
  isCutOff = false;
  /** The lease of the agent's current registration. */
  lease = 0n;
  readonly #key: string;
  readonly #record: string;
  readonly #fence: CommitFence;
  readonly #dependencies: DoorGroupDependencies;
  readonly #view: LiveView;
  readonly #closed = new AbortController();

  /** `address` is where other machines reach this door with HTTP. */
  constructor(agent: string, address: HostPort, dependencies: DoorGroupDependencies) {
    const { storage, onChange } = dependencies;
    this.agent = agent;
    this.#key = keys.door(agent);
    this.#record = JSON.stringify({ address, authority: storage.authority });
    this.#dependencies = dependencies;
    this.#fence = new CommitFence(dependencies.store);
    const watched = [prefixes.doors, prefixes.certificates];
    this.#view = new LiveView({ prefixes: watched, onChange }, dependencies);
    this.certificates = new SharedCertificates({ ...dependencies, view: this.#view });
    void this.#watchPeers();
  }

  get issuer() {
    return this.#doors().find((it) => it.authority === this.#dependencies.storage.authority);
  }

  /** Whether another door is the issuer. */
  get isFollower(): boolean {
    return (this.issuer?.key ?? this.#key) !== this.#key;
  }

  /** Writes or deletes this door's record, unless that is already done. Never rejects. */
  async announce(isWorking: boolean): Promise<void> {
    const { clock } = this.#dependencies;
    const write = async () => {
      await this.#view.ready;
      const entry = this.#view.get(this.#key);
      if (isWorking ? entry && textOf(entry) === this.#record : !entry) return;
      const put = { put: this.#key, value: this.#record, lease: this.lease };
      const { revision } = await this.#fence.commit([], [isWorking ? put : { delete: this.#key }]);
      await this.#view.reaches(revision);
    };
    await waitAtMost(clock, storeTimeoutMs, write()).catch(() => undefined);
  }

  close(): Promise<void> {
    this.#closed.abort();
    return this.#view.close();
  }

  /** Oldest first. */
  #doors() {
    return [...this.#view.under(prefixes.doors).values()]
      .sort((a, b) => a.createRevision - b.createRevision)
      .flatMap((entry) => {
        const door = recordOf(doorRecordSchema, entry);
        return door ? [{ ...door, key: entry.key }] : [];
      });
  }

  async #watchPeers(): Promise<void> {
    const { store, clock, onChange } = this.#dependencies;
    const probe = new MachineProbe(this.#dependencies);
    const hasStore = () =>
      waitAtMost(clock, storeTimeoutMs, store.readKeys([this.#key])).catch(() => false);
    while (!this.#closed.signal.aborted) {
      const others = this.#doors().filter(({ key }) => key !== this.#key);
      const probed = others.length < 2 ? [] : others.slice(0, maxProbedDoors);
      if (probed.length === 0) await delay(clock, 1_000, this.#closed.signal);
      const answers = await Promise.all(probed.map((it) => probe.isReachable(it.address)));
      const isCutOff = probed.length > 0 && !answers.includes(true) && !(await hasStore());
      if (isCutOff === this.isCutOff) continue;
      this.isCutOff = isCutOff;
      onChange();
    }
  }
}
