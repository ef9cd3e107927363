// Attaches a `CallActivity` to every call that a member serves. The gRPC server asks for it before
// admission and before any guard, so refused calls are seen too. The JSON gateway, WebSockets and most
// native requests pass through that server. Only the native Set, Get and token login ask separately.

import type { Clock } from "../../../io/time/clock.ts";
import { TurnClock } from "../../../io/time/turn-clock.ts";
import type { TapFactory } from "../../../rpc/grpc/server/method-table.ts";
import type { MethodInfo } from "../../../rpc/grpc/types.ts";
import { ConnectionOrigins } from "../call-origin.ts";
import { LoadHistory } from "../load/load-history.ts";
import { RequestKeyView } from "../load/request-key.ts";
import { type RpcPath, rulesOf } from "../rpc-methods.ts";
import { CallActivity, type MethodActivity } from "./call-activity.ts";

export interface MemberActivityDependencies extends Pick<MethodActivity, "callers" | "audit"> {
  readonly clock: Pick<Clock, "now">;
}

export class MemberActivity {
  readonly history: LoadHistory;
  readonly turnClock: TurnClock;
  /** The methods as which the native Set, Get and token login count. */
  readonly put: MethodActivity;
  readonly range: MethodActivity;
  readonly login: MethodActivity;
  readonly #dependencies: MemberActivityDependencies;
  readonly #key = new RequestKeyView();

  constructor(dependencies: MemberActivityDependencies) {
    this.#dependencies = dependencies;
    this.history = new LoadHistory(dependencies.clock.now());
    this.turnClock = new TurnClock(dependencies.clock);
    this.put = this.#method("/etcdserverpb.KV/Put");
    this.range = this.#method("/etcdserverpb.KV/Range");
    this.login = this.#method("/etcdserverpb.Auth/Authenticate");
  }

  /** Returns the function that creates the tap for each gRPC call of a method. */
  readonly tapsOf = ({ path, kind }: MethodInfo): TapFactory => {
    const method = this.#method(path as RpcPath, kind === "unary");
    return (call, session) => {
      session.origins ??= new ConnectionOrigins("grpc", call.peer);
      return new CallActivity(method, call, session.origins as ConnectionOrigins | CallActivity);
    };
  };

  #method(path: RpcPath, isUnary = true): MethodActivity {
    const { callers, audit, clock } = this.#dependencies;
    const { history, turnClock } = this;
    const [name, kind] = [path.slice(path.lastIndexOf("/") + 1), rulesOf(path).kind];
    return { name, kind, isUnary, callers, history, audit, key: this.#key, clock, turnClock };
  }
}
