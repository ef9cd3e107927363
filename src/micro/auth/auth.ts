// The Auth interface. Accounts exchange a secret for short-lived tokens, and rules decide which
// scopes may call which endpoints. Tokens are signed, so a service needs only the key to identify a
// caller.

import type { Account } from "../call/call.ts";

/** The properties of an account that `Auth.generate` creates. */
export interface AccountOptions {
  /** The account's secret, 8 to 72 bytes long. Default: a random secret. */
  readonly secret?: string;
  /** The scopes that rules match against, such as "admin". Default: none. */
  readonly scopes?: readonly string[];
  /** The application's own labels. Access tokens carry them, so they must not be secret. */
  readonly metadata?: Readonly<Record<string, string>>;
}

/** An account that `Auth.generate` has just created. */
export interface NewAccount extends Account {
  /** The account's secret. It is returned only this once, because only its hash is stored. */
  readonly secret: string;
}

/** The pair of tokens that `Auth.token` issues. */
export interface Token {
  /** The token to send with calls, in the header `authorization: Bearer ...`. */
  readonly accessToken: string;
  /** The token that obtains a new access token without the secret. */
  readonly refreshToken: string;
  /** Time until the access token expires, in milliseconds. */
  readonly expiresInMs: number;
}

/** The proof that obtains a token: an account's id and secret, or a refresh token. */
export type Credentials =
  | {
      /** The id with which the account was created. */
      readonly id: string;
      /** The secret that `Auth.generate` returned for the account. */
      readonly secret: string;
    }
  | {
      /** The refresh token of an earlier `Token`. */
      readonly refreshToken: string;
    };

/** The target of a call. */
export interface Resource {
  /** The name of the called service, such as "greeter". */
  readonly service: string;
  /** The name of the called endpoint, such as "hello". */
  readonly endpoint: string;
}

/** Grants or denies a set of callers access to a set of endpoints. */
export interface Rule {
  /** A name for the rule, by which it is replaced or deleted. */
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
  /** Removes a rule. Succeeds even if it does not exist. */
  deleteRule(id: string): Promise<void>;
  /** Returns all rules, sorted by id. */
  rules(): Promise<readonly Rule[]>;
  /** Stops background work, such as watching the rules. */
  close(): Promise<void>;
}
