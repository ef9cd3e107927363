// The client that enables authentication in some simulated clusters and checks that permissions
// take effect. In each round, it grants one user access to one key and then revokes it. The user's
// put must fail before the grant and after the revocation, and must not be denied in between.
//
// Each round uses a new key, so that a call with an unknown outcome cannot affect later rounds.

import { Random } from "../src/base/random.ts";
import { CommandField } from "../src/store/member/apply/command-field.ts";
import type { MemberReplica } from "../src/store/member/replica/member-replica.ts";
import { EtcdErrors } from "../src/wire/errors.ts";
import { Permission_Type } from "../src/wire/generated/auth.ts";
import {
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserGrantRoleRequest,
} from "../src/wire/generated/rpc.ts";
import type { Outcome, Report } from "./checkers/history.ts";
import { Caller, type ClientWorld, defaultUser } from "./clients.ts";
import { bytes } from "./requests.ts";

type Command = [field: CommandField, message: Uint8Array];
type CommandOutcome = "ok" | "refused" | "unknown";

const probeUser = "probed";

const timeoutMs = 4000;
const hopMs = 0.5;

/** The commands that an operator would run to enable authentication, in order. */
const setupCommands: readonly Command[] = [
  addUser("root"),
  grantRole("root", "root"),
  addUser(defaultUser),
  addRole(defaultUser),
  grant(defaultUser, "\0", "\0"),
  grantRole(defaultUser, defaultUser),
  addUser(probeUser),
  addRole(probeUser),
  grantRole(probeUser, probeUser),
  [CommandField.authEnable, AuthEnableRequest.encode({}).finish()],
];

/** Errors which mean that an earlier attempt succeeded but its reply was lost. */
const alreadyDone: ReadonlySet<string> = new Set(
  [EtcdErrors.userExists, EtcdErrors.roleExists].map(({ message }) => message),
);

export class Administrator {
  readonly #world: ClientWorld;
  readonly #random: Random;
  readonly #report: Report;
  readonly #prober: Caller;
  #isStopped = false;
  /** Number of rounds that completed all their steps. */
  rounds = 0;

  constructor(world: ClientWorld, random: Random, report: Report) {
    this.#world = world;
    this.#random = random;
    this.#report = report;
    this.#prober = new Caller(probeUser, world, random.fork(), probeUser);
    this.#later(() => this.#setUp(0));
  }

  /**
   * Returns whether the cluster for `seed` has an administrator. The choice uses a separate
   * generator, so that it does not shift the cluster's other random draws.
   */
  static isIn(seed: number): boolean {
    return new Random(seed ^ 0x617574).chance(0.3);
  }

  stop(): void {
    this.#isStopped = true;
  }

  #setUp(step: number): void {
    const command = setupCommands[step];
    if (command === undefined) {
      this.#round(1);
      return;
    }
    this.#propose(command, (answer) =>
      this.#later(() => this.#setUp(answer === "ok" ? step + 1 : step)),
    );
  }

  #round(number: number): void {
    const key = `q${number}`;
    const next = () => this.#later(() => this.#round(number + 1));
    const steps: ((done: (shouldContinue: boolean) => void) => void)[] = [
      (done) => this.#probe(key, "a", false, done),
      (done) => this.#propose(grant(probeUser, key), (answer) => done(answer === "ok")),
      (done) => this.#probe(key, "b", true, done),
      (done) => this.#propose(revoke(probeUser, key), (answer) => done(answer === "ok")),
      (done) => this.#probe(key, "c", false, done),
    ];
    const runStep = (at: number): void => {
      const step = steps[at];
      if (step === undefined) {
        this.rounds++;
        next();
      } else {
        this.#later(() => step((shouldContinue) => (shouldContinue ? runStep(at + 1) : next())));
      }
    };
    runStep(0);
  }

  #probe(
    key: string,
    mark: string,
    isPermitted: boolean,
    done: (shouldContinue: boolean) => void,
  ): void {
    this.#prober.switchMachine();
    const put = { kind: "put", key, value: `${key}${mark}`, lease: 0n } as const;
    const action = { kind: "write", compares: [], success: [put], failure: [] } as const;
    this.#prober.call(action, (outcome) => {
      this.#check(key, isPermitted, outcome);
      done(true);
    });
  }

  #check(key: string, isPermitted: boolean, outcome: Outcome): void {
    const isDenied =
      outcome.kind === "refused" && outcome.reason === EtcdErrors.permissionDenied.message;
    if (!isPermitted && outcome.kind === "ok") {
      this.#report({ property: "permissions", text: `${key} was written without permission` });
    }
    if (isPermitted && isDenied) {
      this.#report({
        property: "permissions",
        text: `a put of ${key} was denied although the user has permission`,
      });
    }
  }

  #later(action: () => void): void {
    this.#world.queue.schedule(this.#random.float() * 60, () => {
      if (!this.#isStopped) action();
    });
  }

  /** Proposes a command on a random member, as root if that member has authentication enabled. */
  #propose([field, message]: Command, done: (answer: CommandOutcome) => void): void {
    const { queue, eventLog, machines } = this.#world;
    const machine = this.#random.pick(machines);
    const { life } = machine;
    let isFinished = false;
    const finish = (answer: CommandOutcome, reason = ""): void => {
      if (isFinished) return;
      isFinished = true;
      timer.cancel();
      eventLog.note("admin", () => `command ${field} at ${machine.name}: ${answer} ${reason}`);
      done(answer);
    };
    const answer = (outcome: CommandOutcome, reason = ""): void => {
      queue.schedule(hopMs, () => finish(outcome, reason));
    };
    const timer = queue.schedule(timeoutMs, () => finish("unknown", "no answer"));
    queue.schedule(hopMs, () => {
      const { replica } = machine;
      if (life.isOver || replica === undefined) {
        answer("refused", "not running");
        return;
      }
      life.deliver(() => {
        const principal = replica.auth.enabled ? replica.auth.infoOf("root") : undefined;
        replica.proposeAsync(field, message, principal).then(
          () => {
            if (!life.isOver) answer("ok");
          },
          (error: Error) => {
            if (life.isOver) return;
            answer(alreadyDone.has(error.message) ? "ok" : "refused", error.message);
          },
        );
      });
    });
  }
}

/**
 * Describes the users, the roles and whether authentication is enabled. The result must be equal on
 * members with the same applied index.
 */
export function describeAuth({ auth }: MemberReplica): string {
  const users = auth.users().map(({ name, roles }) => `${name}(${roles.join()})`);
  const roles = auth.roles().map(({ name, permissions }) => {
    const keys = permissions.map(({ key, permType }) => `${permType}${Buffer.from(key)}`);
    return `${name}(${keys.join()})`;
  });
  return `auth ${auth.enabled} ${auth.revision} ${users.join(" ")} ${roles.join(" ")}`;
}

function addUser(name: string): Command {
  const request = AuthUserAddRequest.fromPartial({ name, options: { noPassword: true } });
  return [CommandField.authUserAdd, AuthUserAddRequest.encode(request).finish()];
}

function addRole(name: string): Command {
  return [CommandField.authRoleAdd, AuthRoleAddRequest.encode({ name }).finish()];
}

function grantRole(user: string, role: string): Command {
  return [CommandField.authUserGrantRole, AuthUserGrantRoleRequest.encode({ user, role }).finish()];
}

function grant(name: string, key: string, rangeEnd = ""): Command {
  const perm = { permType: Permission_Type.READWRITE, key: bytes(key), rangeEnd: bytes(rangeEnd) };
  const request = AuthRoleGrantPermissionRequest.fromPartial({ name, perm });
  return [
    CommandField.authRoleGrantPermission,
    AuthRoleGrantPermissionRequest.encode(request).finish(),
  ];
}

function revoke(role: string, key: string): Command {
  const request = { role, key: bytes(key), rangeEnd: bytes("") };
  return [
    CommandField.authRoleRevokePermission,
    AuthRoleRevokePermissionRequest.encode(request).finish(),
  ];
}
