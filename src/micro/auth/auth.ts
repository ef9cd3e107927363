// The Auth interface. Accounts exchange a secret for short-lived tokens, and rules decide which
// scopes may call which endpoints. Tokens are signed, so a service needs only the key to identify a
// caller.

import type { Account } from "../call/call.ts";

export interface AccountOptions {
  /** The account's secret, 8 to 72 bytes long. Default: a random secret. */
  readonly secret?: string;
  readonly scopes?: readonly string[];
  readonly metadata?: Readonly<Record<string, string>>;
}

export interface NewAccount extends Account {
  /** The account's secret. It is returned only this once, because only its hash is stored. */
  readonly secret: string;
}

export interface Token {
  /** The token to send with calls, in the header `authorization: Bearer ...`. */
  readonly accessToken: string;
  /** The token that obtains a new access token without the secret. */
  readonly refreshToken: string;
  /** Time until the access token expires, in milliseconds. */
  readonly expiresInMs: number;
}

export type Credentials =
  | { readonly id: string; readonly secret: string }
  | { readonly refreshToken: string };

/** The target of a call. */
export interface Resource {
  readonly service: string;
  readonly endpoint: string;
}

export interface Rule {
  readonly id: string;
  /**
   * The callers that the rule applies to: accounts with this scope, "*" for every account, or null
   * for all callers, including anonymous ones.
   */
  readonly scope: string | null;
  /** The service that the rule applies to. Default: all services. */
  readonly service?: string;
  /** The endpoint that the rule applies to. Default: all endpoints. */
  readonly endpoint?: string;
  /** Whether the rule grants or denies access. Default "granted". */
  readonly access?: "granted" | "denied";
  /** The matching rule with the highest priority decides. A denial wins a tie. Default 0. */
  readonly priority?: number;
}

/**
 * Manages accounts, tokens and access rules. Failures are StatusErrors, which never contain a
 * secret or a token.
 */
export interface Auth {
  /** The name of the implementation, such as "memory" or "portal". */
  readonly name: string;
  /** Creates an account. Rejects with ALREADY_EXISTS if the id is taken. */
  generate(id: string, options?: AccountOptions): Promise<NewAccount>;
  /** Deletes an account. Access tokens that were already issued stay valid until they expire. */
  deleteAccount(id: string): Promise<void>;
  /** Issues a token. Rejects with UNAUTHENTICATED if the credentials are wrong. */
  token(credentials: Credentials): Promise<Token>;
  /**
   * Returns the account of an access token. Rejects with UNAUTHENTICATED if the token is invalid or
   * expired.
   */
  inspect(accessToken: string): Promise<Account>;
  /**
   * Resolves if the rules allow `account` to call `resource`. Pass undefined for an anonymous
   * caller. Access is denied unless a rule grants it. A denial rejects with UNAUTHENTICATED for an
   * anonymous caller, and otherwise with PERMISSION_DENIED.
   */
  verify(account: Account | undefined, resource: Resource): Promise<void>;
  /**
   * Adds a rule, or replaces the rule with the same id. It takes effect immediately in this process
   * and shortly afterwards in others.
   */
  setRule(rule: Rule): Promise<void>;
  deleteRule(id: string): Promise<void>;
  /** Returns all rules, sorted by id. */
  rules(): Promise<readonly Rule[]>;
  close(): Promise<void>;
}
