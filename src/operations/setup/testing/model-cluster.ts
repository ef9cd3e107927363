// Machines in memory that share one real store, and a model of the members that they would run.
// The model throws if a change leaves the store without a quorum, or a member starts with old data.

import { assert } from "../../../base/assert.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import { openDeployServer } from "../../../cli/server/deploy-server.ts";
import { Client, type ClientOptions } from "../../../client/client.ts";
import type { Member } from "../../../client/cluster.ts";
import { PortalError } from "../../../client/errors.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { Portal } from "../../../portal.ts";
import { parseSystemdEnvFile } from "../../../scheduler/commands/import/env-file.ts";
import { createToken } from "../../../scheduler/commands/tokens/deploy-tokens.ts";
import { keys } from "../../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import type { ConvergeAccess } from "../cluster/converge.ts";
import { withAccess } from "../cluster/plan-enrolment.ts";
import { type RecoveryContext, recoverCluster } from "../cluster/recover-cluster.ts";
import { syncServer } from "../cluster/sync-server.ts";
import { type Account, peerPort, settingsPath } from "../layout.ts";
import { machineSettings } from "../machine-settings.ts";
import { planSetup, type SetupOptions } from "../plan-setup.ts";
import { MemoryHost } from "./memory-host.ts";

export const dataPath = "/var/lib/portal/data";
/** The data of a member that has been forced to be the only one is this prefix and its id. */
const forced = "forced ";
const copyEndpoint = "copy";
const clock: Clock = { ...systemClock, setTimer: (_, fire) => systemClock.setTimer(1, fire) };

export class Machine extends MemoryHost {
  readonly name: string;
  address: string;
  isDead = false;

  constructor(name: string, address: string) {
    super();
    this.name = name;
    this.address = address;
    this.files.set(dataPath, "the package's empty store");
  }

  /** One entry of `files` stands for the data directory and for the member in it. */
  override run(program: string, ...words: string[]): Promise<string> {
    return super.run(program, ...words.map((it) => (it === `${dataPath}/member` ? dataPath : it)));
  }

  /** Starts the enabled units, as after a power cut. */
  async reboot(): Promise<void> {
    this.running.clear();
    for (const unit of [...this.enabled]) await this.run("systemctl", "start", unit);
  }

  variables(file: Account | "member"): Record<string, string | undefined> {
    return parseSystemdEnvFile(this.files.get(settingsPath(file)) ?? "");
  }
}

export class ModelCluster implements AsyncDisposable {
  members: Member[] = [
    { id: 1n, name: "one", peerUrls: ["http://localhost:2380"], clientUrls: [], isLearner: false },
  ];
  /** The number of voters after each change of the members. */
  readonly voterCounts: number[] = [];
  /** If true, a wait advances the clock, so that a command without a quorum gives up at once. */
  skipsWaits = false;
  #skippedMs = 0;
  readonly #machines: Machine[] = [];
  readonly #portal: Portal;
  readonly #transfer: Awaited<ReturnType<typeof openDeployServer>>;
  readonly store: ClientStore;
  readonly root: Client;
  #leaderId = 1n;
  #lastId = 1n;

  private constructor(
    portal: Portal,
    root: Client,
    transfer: Awaited<ReturnType<typeof openDeployServer>>,
  ) {
    this.#portal = portal;
    this.#transfer = transfer;
    this.root = root;
    this.store = new ClientStore(root);
  }

  static async start(): Promise<ModelCluster> {
    const portal = await Portal.start({ memory: true, flags: { "bcrypt-cost": "4" } });
    const root = new Client({
      endpoints: portal.endpoints,
      auth: { name: "root", password: "root" },
    });
    await root.auth.userAdd("root", { password: "root" });
    const dependencies = { store: new ClientStore(root), clock: systemClock, log: silentLogger };
    return new ModelCluster(
      portal,
      root,
      await openDeployServer({ host: "127.0.0.1", port: 0 }, dependencies),
    );
  }

  /** The first machine holds the store's first member. */
  machine(name: string, address = `10.0.0.${this.#machines.length + 1}`): Machine {
    const machine = new Machine(name, address);
    if (this.#machines.push(machine) === 1) machine.files.set(dataPath, "1");
    machine.onStart = async (unit) => {
      if (unit === "portal") this.#startMember(machine);
      if (unit === "portal-agent") await this.root.put(keys.agent(name), "");
    };
    return machine;
  }

  async joinToken(): Promise<string> {
    const options = { joins: true, address: new URL(this.#transfer.url).host };
    return (await createToken({ store: this.store, by: "", now: Date.now }, null, options)).token;
  }

  plan(machine: Machine, options: Partial<SetupOptions> = {}) {
    const { name: hostName, address } = machine;
    const defaults = { hostName, agentFlags: {}, ownAddresses: [address], externalHost: hostName };
    const caddy = { config: async () => ({}) };
    return planSetup({ ...defaults, ...options }, { ...this.#dependencies(machine), caddy });
  }

  async setUp(machine: Machine, options?: Partial<SetupOptions>): Promise<void> {
    await (await this.plan(machine, options)).apply();
  }

  async access<Result>(machine: Machine, use: (access: ConvergeAccess) => Promise<Result>) {
    const settings = await machineSettings(machine, undefined, undefined);
    return withAccess({ ...settings, ...this.#dependencies(machine) }, use);
  }

  sync(machine: Machine): Promise<unknown> {
    const id = machine.variables("member").SERVER_ID ?? "";
    return this.access(machine, (access) => syncServer(access, id));
  }

  /** All members share one store here, so an edit of the copy takes effect at once. */
  async recover(machine: Machine, overrides: Partial<RecoveryContext> = {}) {
    const { files } = machine;
    return recoverCluster({
      ...(await machineSettings(machine, undefined, undefined)),
      ...this.#dependencies(machine),
      confirm: async () => {},
      async copyMember(_, target) {
        assert(!machine.running.has("portal"), "a running member is copied");
        await machine.write(`${target}/member`, files.get(dataPath) ?? "");
      },
      async continueAlone(copy, edit) {
        await machine.write(`${copy}/member`, forced + files.get(`${copy}/member`));
        await edit([copyEndpoint]);
      },
      ...overrides,
    });
  }

  /** Returns the members' names in order, with a question mark after each learner. */
  get roles(): string {
    return this.members.map(({ name, isLearner }) => name + (isLearner ? "?" : "")).join(" ");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#transfer.close();
    await this.root.close();
    await this.#portal.close();
  }

  #startMember(machine: Machine): void {
    const variables = machine.variables("member");
    const stored = machine.files.get(dataPath);
    const data = stored?.replace(forced, "");
    if (data !== stored)
      this.members = this.members.flatMap((one) =>
        String(one.id) === data ? { ...one, isLearner: false } : [],
      );
    const member = this.members.find(({ id, peerUrls }) =>
      data === undefined
        ? peerUrls[0] === variables.ETCD_INITIAL_ADVERTISE_PEER_URLS
        : String(id) === data,
    );
    assert(member !== undefined, `${machine.name} starts with the data of no current member`);
    if (data === undefined) {
      assert(member.name === "", "a member starts without the data that it has had");
      const listed = variables.ETCD_INITIAL_CLUSTER?.split(",").map((peer) => peer.split("=")[1]);
      assert(listed?.join() === this.members.flatMap((one) => one.peerUrls).join(), "stale peers");
    }
    machine.files.set(dataPath, String(member.id));
    const clientUrls = [variables.ETCD_ADVERTISE_CLIENT_URLS ?? ""];
    this.#update(member.id, { name: variables.ETCD_NAME ?? machine.name, clientUrls });
  }

  #isRunning({ id }: Member): boolean {
    return this.#machines.some(
      (one) => !one.isDead && one.running.has("portal") && one.files.get(dataPath) === String(id),
    );
  }

  #update(id: bigint, fields: Partial<Member>): void {
    this.members = this.members.map((one) => (one.id === id ? { ...one, ...fields } : one));
  }

  get #runningVoters(): Member[] {
    return this.members.filter((one) => !one.isLearner && this.#isRunning(one));
  }

  get #hasQuorum(): boolean {
    const voters = this.members.filter(({ isLearner }) => !isLearner);
    return this.#runningVoters.length > voters.length / 2;
  }

  #dependencies(machine: Machine) {
    const probe = async (address: string, port: number) =>
      this.#machines.some(
        (one) =>
          one.address === address &&
          !one.isDead &&
          one.running.has(port === peerPort ? "portal" : "portal-transfer"),
      )
        ? machine.address
        : undefined;
    const connect = (options: ClientOptions) => this.#connect(machine, options);
    const skipping: Clock = {
      ...clock,
      now: () => clock.now() + this.#skippedMs,
      setTimer: (ms, fire) => {
        if (this.skipsWaits) this.#skippedMs += ms * 10;
        return clock.setTimer(ms, fire);
      },
    };
    return { host: machine, clock: skipping, connect, probe, report: () => {} };
  }

  #connect(machine: Machine, { auth, endpoints }: ClientOptions): Client {
    const client = new Client({
      endpoints: this.#portal.endpoints,
      timeoutMs: 60_000,
      ...(auth && { auth }),
    });
    if (String(endpoints) === copyEndpoint) return client;
    const authenticate = client.auth.authenticate.bind(client.auth);
    client.auth.authenticate = (...words) =>
      this.#hasQuorum
        ? authenticate(...words)
        : Promise.reject(new PortalError(Status.UNAVAILABLE, "no leader"));
    // Only the store that the package has started is used without a login.
    if (!auth && machine.files.get(dataPath) === "the package's empty store") {
      const count = async () => ({ header: { revision: 1 }, count: 0 });
      Object.assign(client.kv, { count });
      return Object.assign(client, { cluster: { memberList: async () => ({ members: [{}] }) } });
    }
    const change =
      <Words extends unknown[]>(apply: (...words: Words) => void) =>
      async (...words: Words) => {
        machine.change();
        apply(...words);
        const voters = this.members.filter(({ isLearner }) => !isLearner).length;
        assert(this.#hasQuorum, "the store has lost its quorum");
        this.voterCounts.push(voters);
      };
    const cluster = {
      memberList: async () => ({ members: this.members }),
      memberAdd: change((peerUrls: string[]) => {
        assert(this.members.length < 3, "a fourth member is added");
        const member = { id: ++this.#lastId, name: "", peerUrls, clientUrls: [], isLearner: true };
        this.members = [...this.members, member];
      }),
      memberPromote: change((id: bigint) => this.#update(id, { isLearner: false })),
      memberUpdate: change((id: bigint, peerUrls: string[]) => this.#update(id, { peerUrls })),
      memberRemove: change((id: bigint) => {
        this.members = this.members.filter((one) => one.id !== id);
      }),
    };
    return Object.assign(client, { cluster, at: ([url]: string[]) => this.#memberAt(url) });
  }

  #memberAt(url: string | undefined) {
    const member = this.members.find(({ clientUrls }) => clientUrls[0] === url);
    const status = async () => {
      if (!member || !this.#isRunning(member)) throw new Error("no answer");
      const voters = this.#runningVoters.map(({ id }) => id);
      if (!voters.includes(this.#leaderId)) this.#leaderId = voters.at(-1) ?? 0n;
      return { header: { memberId: member.id }, leader: this.#leaderId };
    };
    const moveLeader = async (id: bigint) => {
      assert(member?.id === this.#leaderId, "only the leader can hand over");
      this.#leaderId = id;
    };
    return { maintenance: { status, moveLeader }, [Symbol.asyncDispose]: async () => {} };
  }
}
