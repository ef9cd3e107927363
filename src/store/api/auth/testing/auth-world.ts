// An enabled auth store with simple tokens on a manual clock. It has the users "root" and "ada", and
// ada may read and write only the key "own".
import { ManualClock } from "../../../../io/testing/manual-clock.ts";
import { Permission_Type } from "../../../../wire/generated/auth.ts";
import * as changes from "../../../auth/auth-changes.ts";
import { AuthStore } from "../../../auth/auth-store.ts";
import { type Call, Callers } from "../callers.ts";
import { SimpleTokenProvider } from "../simple-token-provider.ts";

export class AuthWorld {
  readonly clock = new ManualClock();
  readonly auth = new AuthStore({ stage: () => {} });
  readonly tokens = new SimpleTokenProvider(
    { ttlMs: 10_000, waitMs: 3_000 },
    { auth: this.auth, clock: this.clock, appliedIndex: () => this.appliedIndex },
  );
  readonly callers = new Callers({ auth: this.auth, tokens: this.tokens, byCertificate: false });
  appliedIndex = 1;

  constructor() {
    const { auth } = this;
    for (const name of ["root", "ada"]) {
      changes.addUser(auth, {
        name,
        password: "",
        hashedPassword: btoa("secret"),
        options: undefined,
      });
      changes.addRole(auth, { name });
      changes.grantRole(auth, { user: name, role: name });
    }
    const perm = {
      permType: Permission_Type.READWRITE,
      key: Buffer.from("own"),
      rangeEnd: Buffer.alloc(0),
    };
    changes.grantPermission(auth, { name: "ada", perm });
    changes.enableAuth(auth);
  }

  /** The token that the next login gets. */
  get nextToken(): string {
    return `seed.${this.appliedIndex}`;
  }

  /** Applies a login and returns its token. */
  logIn(user: string): string {
    const token = this.nextToken;
    this.appliedIndex++;
    this.auth.onTokenAssigned?.(user, token);
    return token;
  }

  changePassword(name: string): void {
    changes.changePassword(this.auth, { name, password: "", hashedPassword: btoa("changed") });
  }

  /** Raises the auth revision without affecting any user. */
  changeOtherRole(): void {
    changes.addRole(this.auth, { name: `other-${this.auth.revision}` });
  }
}

export function callWith(token?: string, commonName?: string | string[]): Call {
  const certificate = commonName === undefined ? undefined : { subject: { CN: commonName } };
  const peer = { address: "127.0.0.1:1", secure: true, certificate } as Call["peer"];
  return { headers: token === undefined ? [] : ["token", token], peer };
}
