// Plans what `portal setup` does beyond a single server, on a machine that has a private address.

import type { Client } from "../../../client/client.ts";
import {
  createToken,
  parseToken,
  verifySecret,
} from "../../../scheduler/commands/tokens/deploy-tokens.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import { accounts, settingsPath } from "../layout.ts";
import type { MachineSettings } from "../machine-settings.ts";
import { loginOf } from "../store-users.ts";
import { exists, memberFolder, readUnit, type Step } from "../units.ts";
import { type ConvergeAccess, converge } from "./converge.ts";
import { checkEnrolment, type Enrolment, enrolmentStep, enrolServer } from "./enrol-server.ts";
import type { Credentials } from "./invitation.ts";
import { otherMemberAddresses } from "./lost-quorum.ts";
import { type ClusterDependencies, readRoster } from "./roster.ts";
import { findOwnMember, hasOtherVoter } from "./sync-server.ts";

export interface EnrolmentContext extends MachineSettings, ClusterDependencies {
  /** The address for deploy tokens, unless Transfer has --deploy-address. */
  readonly externalHost: string;
  readonly replaces?: string | undefined;
  readonly acmeCa?: string | undefined;
  report(text: string): void;
}

export interface EnrolmentPlan {
  /** False if the server has no member, or if `step` is yet to start it for the first time. */
  readonly hasMember: boolean;
  /** False if the cluster already knows the server as it is. */
  readonly isDue: boolean;
  /** True if the server takes the name of a former one, whose agent may still have its lease. */
  readonly inheritsName: boolean;
  /** True if the server has peers, and the store has not answered. */
  readonly lacksQuorum: boolean;
  readonly step: Step;
}

/** Rejects with an OperationError if the server cannot join. */
export async function planEnrolment(
  context: EnrolmentContext,
  isJoining: boolean,
): Promise<EnrolmentPlan> {
  const enrolment = await enrolmentOf(context);
  const { self, replaces } = enrolment;
  const apply = () => withAccess(context, (access) => enrolServer(access, enrolment));
  const place = replaces === undefined ? "" : `, in place of ${replaces}`;
  const step = { text: `Register ${self.name} at ${self.address} with the cluster${place}`, apply };
  return withAccess(context, async (access) => {
    // The local member may be stopped, or may not have its new settings yet.
    const roster = await (isJoining ? converge(access) : readRoster(access).catch(() => undefined));
    if (roster) checkEnrolment(roster, enrolment);
    const own = roster && findOwnMember(roster, self);
    const hasMember =
      roster && hasOtherVoter(roster, self)
        ? Boolean(own?.name) && own?.server?.id === self.id
        : !isJoining && (await hasLocalMember(context));
    return {
      hasMember,
      isDue: !roster || enrolmentStep(access, roster, enrolment) !== undefined,
      inheritsName: [replaces, ...(roster?.removed ?? []).map(({ name }) => name)].includes(
        self.name,
      ),
      lacksQuorum: !roster && (await otherMemberAddresses(context.host)).length > 0,
      step,
    };
  });
}

/**
 * Decides without the cluster, which may need this very member for its quorum. Data alone is not
 * enough, because a server without a member keeps the store that its package has started.
 */
export async function hasLocalMember({
  host,
  files: { member },
}: Pick<EnrolmentContext, "host" | "files">): Promise<boolean> {
  const isFounder = member.get("ETCD_INITIAL_CLUSTER_STATE") !== "existing";
  if (isFounder || (await readUnit(host, "portal")).isEnabled) return true;
  return member.get("ETCD_INITIAL_CLUSTER") !== "" && exists(host, await memberFolder(host));
}

/** Plans a join token in the file that version 0.3.0 has introduced, unless it holds a valid one. */
export async function joinFileSteps(context: EnrolmentContext): Promise<Step[]> {
  const { host, clock } = context;
  const path = settingsPath("join");
  const token = parseToken((await host.read(path)) ?? "");
  const check = (client: Client, secret: string) =>
    verifySecret(new ClientStore(client), secret, { joins: true, nowMs: clock.wallNow() });
  const isValid =
    token?.addresses.some(({ host: ip }) => ip === context.address) &&
    (await withAccess(context, ({ client }) => check(client, token.secret)).catch(() => false));
  const apply = () =>
    withAccess(context, async ({ client, login }) => {
      const author = { store: new ClientStore(client), by: login.name, now: () => clock.wallNow() };
      await host.write(path, `${(await createToken(author, null, { joins: true })).token}\n`);
    });
  return isValid ? [] : [{ text: `Write a join token for the next hour to ${path}`, apply }];
}

/** Connects to the store as the administrator in `files`. */
export async function withAccess<Result>(
  context: Pick<EnrolmentContext, "files" | "authority" | "report"> & ClusterDependencies,
  use: (access: ConvergeAccess) => Promise<Result>,
): Promise<Result> {
  const { files, authority, connect } = context;
  const login = loginOf(files.admin);
  const endpoints = files.admin.get("PORTAL_ENDPOINTS");
  await using client = connect({ endpoints, tls: { ca: authority.certificate }, auth: login });
  return await use({ ...context, client, login });
}

async function enrolmentOf(context: EnrolmentContext): Promise<Enrolment> {
  const { host, files, authority, address, replaces } = context;
  const self = {
    id: files.member.get("SERVER_ID"),
    name: files.agent.getFlag("name") ?? "",
    address,
    publicAddress: files.transfer.getFlag("deploy-address") ?? context.externalHost,
  };
  const logins = Object.fromEntries(accounts.map((name) => [name, loginOf(files[name])]));
  const acmeFlags = Object.fromEntries(
    ["acme-email", "acme-directory"].map((name) => [name, files.agent.getFlag(name)]),
  );
  const caPath = files.agent.getFlag("acme-ca-file");
  const acmeCa = context.acmeCa ?? (caPath && (await host.read(caPath)));
  return { self, replaces, credentials: { authority, logins, acmeFlags, acmeCa } as Credentials };
}
