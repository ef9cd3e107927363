// Tracks which store user each agent connects as. When the store rejects this agent, the view shows
// whether it rejects the other agents too. The records are watched in advance, because a rejected
// agent can no longer read them. They also show whether this is the only agent, whose workers may
// keep running while the only member is down.

import { LiveView } from "../../../client/watch/live-view.ts";
import type { NetworkAddress } from "../../../io/net/network.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { type AccessRecord, accessRecordSchema } from "../../shared/model/records.ts";
import { recordOf } from "../../shared/store/record.ts";
import {
  type Change,
  putJson,
  type StoreDependencies,
  type StoreLease,
  unchangedEntry,
} from "../../shared/store/store.ts";
import type { LocalMember, LocalMemberFinder } from "./local-member.ts";

/**
 * Returns the write of an agent's access record. Commit it in the same transaction as the agent's
 * record.
 */
export function accessChange(agent: string, record: AccessRecord): Change {
  return putJson(keys.access(agent), record);
}

export interface AccessOptions {
  readonly agent: string;
  /** Create revision of the agent's record. */
  readonly createRevision: number;
  readonly user: string;
  /**
   * Name in the agent's client certificate. Once authentication is enabled, it can identify an
   * agent that has no user.
   */
  readonly certificate?: string | undefined;
  readonly lease: StoreLease;
  readonly member?: LocalMember | undefined;
}

export interface AccessDependencies extends StoreDependencies {
  readonly localMember?: LocalMemberFinder;
}

export class AccessView {
  readonly #options: AccessOptions;
  readonly #dependencies: AccessDependencies;
  readonly #view: LiveView;
  #user: string;
  #member: LocalMember | undefined;
  #isMemberDown = false;

  constructor(options: AccessOptions, dependencies: AccessDependencies) {
    this.#options = options;
    this.#user = options.user;
    this.#member = options.member;
    this.#dependencies = dependencies;
    this.#view = new LiveView({ prefixes: [prefixes.accesses] }, dependencies);
  }

  get user(): string {
    return this.#user;
  }

  /**
   * Updates the access record. Call it periodically, because authentication can be enabled and the
   * member can restart at any time. Never rejects, because the next call retries.
   */
  async refresh(): Promise<void> {
    await this.#refreshUser().catch(() => undefined);
    await this.#refreshMember().catch(() => undefined);
  }

  /**
   * The only voter's addresses. With other agents, they count only if it has a learner, as on two
   * servers. A single member may instead have been restored elsewhere, where those agents follow it.
   */
  get memberAddresses(): readonly NetworkAddress[] | undefined {
    const isAlone = this.#view.under(prefixes.accesses).size <= 1;
    return isAlone || this.#member?.hasLearners ? this.#member?.addresses : undefined;
  }

  /** Probes `memberAddresses`, and logs the start of an outage. */
  async isMemberDown(): Promise<boolean> {
    const { localMember, log } = this.#dependencies;
    const addresses = this.memberAddresses;
    const isDown = addresses !== undefined && (await localMember?.isDown(addresses)) === true;
    if (isDown && !this.#isMemberDown) log.warn("the only member is down: workers keep running");
    this.#isMemberDown = isDown;
    return isDown;
  }

  /** Whether this agent keeps its claims when the store rejects it. See lease-watchdog.ts. */
  get keepsClaims(): boolean {
    // The planner can detect that the store rejects anonymous clients.
    if (this.#user === "") return true;
    if (this.#view.revision === 0) return false;
    for (const [key, entry] of this.#view.under(prefixes.accesses)) {
      if (key === keys.access(this.#options.agent)) continue;
      if (recordOf(accessRecordSchema, entry)?.user !== this.#user) return false;
    }
    return true;
  }

  close(): Promise<void> {
    return this.#view.close();
  }

  /** Records the certificate as the agent's user once the store requires authentication. */
  async #refreshUser(): Promise<void> {
    const { certificate } = this.#options;
    if (certificate === undefined || this.#user !== "") return;
    if (await this.#dependencies.store.allowsAnonymous()) return;
    const user = `certificate ${certificate}`;
    if (await this.#write({ user })) this.#user = user;
  }

  async #refreshMember(): Promise<void> {
    const member = await this.#dependencies.localMember?.find();
    if (member?.term === this.#member?.term) {
      this.#member = member;
      return;
    }
    // The recorded term promises the planner that the lease outlasts all earlier extensions.
    await this.#options.lease.renew();
    if (await this.#write({ memberTerm: member?.term })) this.#member = member;
  }

  async #write(fields: Partial<AccessRecord>): Promise<boolean> {
    const { agent, createRevision } = this.#options;
    const { store } = this.#dependencies;
    const [entry] = (await store.readKeys([keys.access(agent)])).entries;
    const record = entry && recordOf(accessRecordSchema, entry);
    if (!record) return false;
    const { committed } = await store.commit(
      [{ key: keys.agent(agent), createRevision }, unchangedEntry(entry)],
      [accessChange(agent, { ...record, ...fields })],
    );
    return committed;
  }
}
