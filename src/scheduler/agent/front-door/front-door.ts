// Keeps Caddy running and configured for the domains of all sites, and adds their state to the
// agent's listener records. Caddy outlives the agent, and needs neither the agent nor the store.
//
// Reloads close WebSockets (see caddy-config.ts), so the running configuration is replaced only if
// it lacks something. A name that is no longer used stays until the next reload. That also covers
// the moments in which a site has no endpoint record, such as after a reboot or an expired lease.

import { dirname } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import type { HostPort } from "../../../base/text/address.ts";
import { allowTraversal } from "../../../io/disk/directory-access.ts";
import type { OwnedDomain } from "../../shared/model/domain-owners.ts";
import { type ListenerRecord, placeholderRecord } from "../../shared/model/endpoint-records.ts";
import { issuerWorker } from "../../shared/model/site.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import { Companion, type CompanionDependencies } from "../companion/companion.ts";
import type {
  Addresses,
  AddressTableDependencies,
  OnReport,
  Route,
} from "../forwarder/address-table.ts";
import { ServedDomains } from "../forwarder/served-domains.ts";
import { CaddyAdmin } from "./caddy-admin.ts";
import {
  type CaddyConfig,
  caddyConfig,
  isLocalName,
  portSuffix,
  tlsHostsOf,
} from "./caddy-config.ts";
import { NoCaddyError, prepareCaddy, shareCaFile } from "./caddy-process.ts";
import { CaddyStorage } from "./caddy-storage.ts";
import { checkCertificates } from "./check-certificates.ts";
import { closePorts, recordAdminSocket } from "./close-ports.ts";
import { DoorGroup } from "./door-group.ts";
import { asSeenByCaddy, type FrontDoorOptions } from "./front-door-options.ts";
import { ReloadPolicy } from "./reload-policy.ts";

export interface FrontDoorDependencies
  extends AddressTableDependencies,
    CompanionDependencies,
    StoreDependencies {
  /** Creates the directory of the agent's sockets if it is missing. */
  readonly ensureFolder: () => Promise<void>;
  readonly openForwarder: (onReport: OnReport) => Addresses;
}

type AddressReport = ListenerRecord["addresses"][number];

const pollMs = 1_000;
const retryMs = 3_000;
const certificatePollMs = 60_000;
/** The agent stops its own Caddy after this long without a domain. */
const maxUnusedMs = 60_000;
const issuerRecord = { ...placeholderRecord, state: "ready" as const, site: { sticky: false } };

export class FrontDoor implements Addresses {
  readonly #options: FrontDoorOptions;
  readonly #dependencies: FrontDoorDependencies;
  readonly #forwarder: Addresses;
  readonly #admin: CaddyAdmin;
  readonly #reloads: ReloadPolicy;
  readonly #caddy: Companion<CaddyConfig>;
  readonly #domains = new ServedDomains();
  /** The forwarder's reports by worker. */
  readonly #reports = new Map<string, ListenerRecord>();
  /** The results of the last check, by the domain's address. */
  #states = new Map<string, Omit<AddressReport, "address" | "url">>();
  #recheckAtMs = 0;
  #loadedAtMs = 0;
  /** The message of the last attempt's failure, or "". */
  #failure = "";
  /** Exists if other machines can reach this one. */
  #group: DoorGroup | undefined;
  #issuer: HostPort | undefined;
  readonly #closed = new AbortController();
  readonly #wakeup: AutoResetEvent;
  #running: Promise<void> | undefined;

  constructor(options: FrontDoorOptions, dependencies: FrontDoorDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#admin = new CaddyAdmin(options.adminSocket);
    this.#reloads = new ReloadPolicy(options, { ...dependencies, admin: this.#admin });
    const names = { name: "caddy", title: "Caddy", dataFolder: options.dataFolder };
    const probe = () => this.#admin.config();
    const prepare = () =>
      dependencies.ensureFolder().then(() => prepareCaddy(options, dependencies));
    this.#caddy = new Companion({ ...names, probe, prepare }, dependencies);
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#closed.signal);
    this.#forwarder = dependencies.openForwarder((worker, report) => {
      if (worker === issuerWorker) return;
      if (report) this.#reports.set(worker, report);
      else this.#reports.delete(worker);
      this.#report(worker);
    });
  }

  update(routes: readonly Route[]): void {
    this.#domains.update(routes);
    for (const { record } of routes) this.#reloads.noteSite(record?.site);
    this.#forwarder.update(routes);
    this.#running ??= this.#run();
    const hasNewDomain = this.#domains.claims.some(({ address }) => !this.#states.has(address));
    if (hasNewDomain || this.#group?.isCutOff) this.#wakeup.set();
  }

  joinDoors(agent: string, address: HostPort, lease: bigint): void {
    const { storage: path, acmeDirectory } = this.#options;
    if (!path || this.#closed.signal.aborted) return;
    const own = {
      storage: new CaddyStorage(path, acmeDirectory),
      onChange: () => this.#wakeup.set(),
    };
    this.#group ??= new DoorGroup(agent, address, { ...this.#dependencies, ...own });
    this.#group.lease = lease;
  }

  async close(keepsServing: boolean): Promise<void> {
    this.#closed.abort();
    await Promise.all([this.#running, this.#group?.close()]);
    // An agent that has never had routes may have been started beside the one that uses this Caddy.
    if (!keepsServing && this.#running) await closePorts(this.#admin, this.#dependencies.clock);
    await this.#forwarder.close(keepsServing);
    if (!keepsServing || (this.#running && this.#domains.byHost.size === 0)) await this.#stop();
  }

  async #stop(): Promise<void> {
    if (this.#options.program) await this.#admin.stop();
  }

  async #run(): Promise<void> {
    const { clock, log, disk } = this.#dependencies;
    await recordAdminSocket(this.#options.dataFolder, this.#options.adminSocket, disk);
    while (!this.#closed.signal.aborted) {
      const domains = [...this.#domains.byHost.values()];
      if (domains.length === 0) {
        this.#states.clear();
        this.#routeChallenges(undefined);
        const timer = clock.setTimer(maxUnusedMs, () => void this.#stop());
        await this.#wakeup.wait();
        timer.cancel();
        continue;
      }
      const message = await this.#reconcile(domains);
      if (message && message !== this.#failure) log.warn(`cannot open the front door: ${message}`);
      this.#failure = message;
      for (const worker of new Set(this.#domains.claims.map((one) => one.worker)))
        this.#report(worker);
      await this.#wakeup.wait(message ? retryMs : pollMs);
    }
  }

  /** Updates Caddy and the domains' states. Returns the message of a failure, or "". */
  async #reconcile(domains: readonly OwnedDomain[]): Promise<string> {
    let affected = domains;
    try {
      const running = await this.#caddy.ensure();
      if (this.#group) await this.#followGroup(this.#group, domains);
      const loaded = new Set(tlsHostsOf(running));
      const isServed = ({ host, scheme }: OwnedDomain) =>
        running.apps !== undefined && loaded.has(host) === (scheme === "https");
      await this.#configure(domains, running, domains.every(isServed)).catch(async (error) => {
        // Caddy keeps its previous configuration, so a new domain does not fail the other sites.
        await this.#checkCertificates(domains.filter(isServed));
        if (!domains.every(isServed)) affected = domains.filter((domain) => !isServed(domain));
        throw error;
      });
      await this.#checkCertificates(domains);
      return "";
    } catch (cause) {
      const code = cause instanceof NoCaddyError ? "NO_CADDY" : "";
      const message = errorText(cause);
      for (const { address } of affected) this.#states.set(address, { error: { code, message } });
      await this.#group?.announce(false);
      return message;
    }
  }

  /** Rejects if the door must stay closed. A failure to share certificates does not close it. */
  async #followGroup(group: DoorGroup, domains: readonly OwnedDomain[]): Promise<void> {
    if (group.isCutOff && !this.#domains.hasInstanceOn(group.agent)) {
      await closePorts(this.#admin, this.#dependencies.clock);
      throw new Error("neither the store nor another machine answers, so visitors must use those");
    }
    if (!this.#failure) await group.announce(true);
    this.#routeChallenges(group.issuer?.address);
    const names = tlsHosts(domains).filter((host) => !isLocalName(host, this.#options));
    await group.certificates.sync(names, !group.isFollower);
  }

  #routeChallenges(issuer: HostPort | undefined): void {
    if (isDeepStrictEqual(issuer, this.#issuer)) return;
    this.#issuer = issuer;
    const route = { id: issuerWorker, agent: "", worker: issuerWorker, modRevision: 0 };
    this.#forwarder.update([{ ...route, record: issuer && { ...issuerRecord, ...issuer } }]);
  }

  async #configure(
    domains: readonly OwnedDomain[],
    running: CaddyConfig,
    hasNames: boolean,
  ): Promise<void> {
    const options = asSeenByCaddy(this.#options);
    // Under a service manager, Caddy runs as another user.
    if (!options.program)
      await Promise.all([options.dataFolder, dirname(options.siteSocket)].map(allowTraversal));
    const group = this.#group;
    const isEnough = !(await this.#reloads.needsReload(running, group?.isFollower ?? false));
    if (hasNames && isEnough && !group?.certificates.needsReload) return;
    const hosts = tlsHosts(domains);
    const mayBind = await this.#requireFreePort("http", running);
    if (hosts.length > 0) await this.#requireFreePort("https", running);
    const level = group ? "shared" : "rules";
    const config = caddyConfig(options, hosts, await this.#admin.canDelayClose(), level);
    await shareCaFile(this.#options, this.#dependencies);
    await this.#admin.load(config).catch((error) => {
      const remedy =
        "give Caddy CAP_NET_BIND_SERVICE, or set the agent's --http-port and --https-port";
      throw mayBind ? error : new Error(`${errorText(error)}; ${remedy}`);
    });
    if (group) group.certificates.needsReload = false;
    this.#reloads.noteLoaded();
    this.#loadedAtMs = this.#dependencies.clock.now();
    this.#dependencies.log.info("configured the front door");
  }

  /**
   * Caddy binds with SO_REUSEPORT, so it would silently share a port with another Caddy. Returns
   * false if the agent lacks the right to bind the port, which Caddy may still have.
   */
  async #requireFreePort(scheme: "http" | "https", running: CaddyConfig): Promise<boolean> {
    const { host, port } = this.#options[scheme];
    const own = Object.values(running.apps?.http?.servers ?? {}).flatMap(
      ({ listen = [] }) => listen,
    );
    if (own.some((address) => address.endsWith(`:${port}`))) return true;
    try {
      const address = { host: host || "0.0.0.0", port, exclusive: true };
      await (
        await this.#dependencies.network.listen(address, (client) => client.destroy())
      ).close();
      return true;
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "EADDRINUSE") return code !== "EACCES";
      const remedy = `stop the program that has it, such as caddy.service or nginx, or set the agent's --${scheme}-port`;
      throw new Error(`port ${port} is in use; ${remedy}`);
    }
  }

  async #checkCertificates(domains: readonly OwnedDomain[]): Promise<void> {
    const nowMs = this.#dependencies.clock.now();
    const isKnown = ({ address }: OwnedDomain) =>
      this.#states.has(address) && !this.#states.get(address)?.error;
    const isIssuing =
      nowMs < this.#loadedAtMs + certificatePollMs &&
      [...this.#states.values()].some(({ warning }) => warning);
    if (nowMs < this.#recheckAtMs && !isIssuing && domains.every(isKnown)) return;
    this.#recheckAtMs = nowMs + certificatePollMs;
    const found = await checkCertificates(tlsHosts(domains), this.#options, this.#dependencies);
    this.#reloads.noteCertificates(found);
    this.#states.clear();
    for (const { host, address } of domains) {
      const { failedAt: _, ...state } = found.get(host) ?? {};
      this.#states.set(address, state);
    }
  }

  #report(worker: string): void {
    const report = this.#reports.get(worker);
    const domains = new Map<string, AddressReport>();
    for (const { host, scheme, address } of this.#domains.claims.filter(
      (one) => one.worker === worker,
    )) {
      const owner = this.#domains.byHost.get(host)?.worker;
      const conflict = {
        code: "",
        message: `the worker ${owner} serves this domain; remove it from one of them`,
      };
      const state = owner === worker ? this.#states.get(address) : { error: conflict };
      if (state)
        domains.set(address, {
          address,
          url: address + portSuffix(this.#options, scheme),
          ...state,
        });
    }
    this.#dependencies.onReport(
      worker,
      report && { ...report, addresses: [...report.addresses, ...domains.values()] },
    );
  }
}

function tlsHosts(domains: readonly OwnedDomain[]): string[] {
  return domains.filter(({ scheme }) => scheme === "https").map(({ host }) => host);
}
