// The logic shared by all Auth implementations: secrets, tokens and access decisions. Each
// implementation supplies its own storage for accounts and rules.

import { type KeyObject, randomBytes } from "node:crypto";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Account } from "../call/call.ts";
import { AccountTokens, type TokenTimes } from "./account-tokens.ts";
import type {
  AccountOptions,
  Auth,
  Credentials,
  NewAccount,
  Resource,
  Rule,
  Token,
} from "./auth.ts";
import {
  accountSchema,
  credentialsSchema,
  nameSchema,
  parseOrThrow,
  ruleSchema,
  secretSchema,
} from "./auth-schemas.ts";
import type { RuleTable } from "./rule-table.ts";
import { SecretHasher } from "./secret-hasher.ts";
import { tokenKeys } from "./token-keys.ts";

/** The signing key and the token lifetimes of an `Auth`. */
export interface AuthOptions extends TokenTimes {
  /**
   * The key that signs tokens. Pass either a secret string of at least 32 bytes that all services
   * share, or a private key (Ed25519, P-256 or RSA, as PEM or a `node:crypto` key object). A
   * service that has only the matching public key can verify tokens but cannot issue them.
   */
  readonly key: string | KeyObject;
}

/** An account in its stored form. */
export interface AccountRecord extends Account {
  readonly secretHash: string;
  /**
   * A random value that changes when the account is deleted and recreated, which invalidates old
   * refresh tokens.
   */
  readonly serial: string;
}

export interface AuthRecords {
  /** Stores a new account. Resolves to false if the id is already taken. */
  addAccount(account: AccountRecord): Promise<boolean>;
  account(id: string): Promise<AccountRecord | undefined>;
  deleteAccount(id: string): Promise<void>;
  /** Stores a rule. Once this resolves, `rules` includes the rule. */
  setRule(rule: Rule): Promise<void>;
  deleteRule(id: string): Promise<void>;
  rules(): Promise<RuleTable>;
  close(): Promise<void>;
}

export const authKinds = { key: Kind.any, tokenTtlMs: Kind.timeout, refreshTtlMs: Kind.timeout };

/**
 * The base class of `MemoryAuth` and `PortalAuth`, which checks secrets, issues tokens and applies
 * rules.
 */
export class AccountAuth implements Auth {
  readonly name: string;
  readonly #records: AuthRecords;
  readonly #tokens: AccountTokens;
  readonly #secrets = new SecretHasher();

  /** @internal */
  constructor(
    name: string,
    options: AuthOptions,
    records: AuthRecords,
    clock: Clock = systemClock,
  ) {
    this.name = name;
    this.#records = records;
    this.#tokens = new AccountTokens(tokenKeys(options.key), options, clock);
  }

  async generate(id: string, options: AccountOptions = {}): Promise<NewAccount> {
    const { secret = this.#secrets.random(), ...rest } = options;
    const account = await parseOrThrow(accountSchema, { ...rest, id }, "The account");
    await parseOrThrow(secretSchema, secret, "The account's secret");
    const secretHash = await this.#secrets.hash(secret);
    const serial = randomBytes(8).toString("hex");
    if (await this.#records.addAccount({ ...account, secretHash, serial })) {
      return { ...account, secret };
    }
    const text = `Account ${id} already exists: delete it, or use another id`;
    throw new StatusError(Status.ALREADY_EXISTS, text);
  }

  async deleteAccount(id: string): Promise<void> {
    await this.#records.deleteAccount(await parseOrThrow(nameSchema, id, "The account's id"));
  }

  async token(credentials: Credentials): Promise<Token> {
    const request = await parseOrThrow(credentialsSchema, credentials, "The token request");
    const account =
      "secret" in request
        ? await this.#bySecret(request)
        : await this.#byToken(request.refreshToken);
    return this.#tokens.issue(account, account.serial);
  }

  async inspect(accessToken: string): Promise<Account> {
    const account = await this.#tokens.accountOf(accessToken);
    if (account !== undefined) return account;
    const text = "The access token is not valid, or has expired: get a new one";
    const expiry = await this.#tokens.describeExpiry(accessToken);
    throw new StatusError(
      Status.UNAUTHENTICATED,
      expiry === undefined ? text : `${text}. ${expiry}`,
    );
  }

  async verify(account: Account | undefined, resource: Resource): Promise<void> {
    const rules = await this.#records.rules();
    if (rules.allows(account, resource)) return;
    const what = `${resource.service}/${resource.endpoint}`;
    if (account === undefined) {
      const text = `${what} is not for callers without an account: send an access token`;
      throw new StatusError(Status.UNAUTHENTICATED, text);
    }
    const text = `The access rules do not allow account ${account.id} to call ${what}`;
    throw new StatusError(Status.PERMISSION_DENIED, text);
  }

  async setRule(rule: Rule): Promise<void> {
    await this.#records.setRule(await parseOrThrow(ruleSchema, rule, "The rule"));
  }

  async deleteRule(id: string): Promise<void> {
    await this.#records.deleteRule(await parseOrThrow(nameSchema, id, "The rule's id"));
  }

  async rules(): Promise<readonly Rule[]> {
    return (await this.#records.rules()).list();
  }

  close(): Promise<void> {
    return this.#records.close();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #bySecret(request: {
    readonly id: string;
    readonly secret: string;
  }): Promise<AccountRecord> {
    const account = await this.#records.account(request.id);
    const isRight = await this.#secrets.isMatch(request.secret, account?.secretHash);
    if (account !== undefined && isRight) return account;
    // The message does not say which one is wrong, because that would reveal which accounts exist.
    throw new StatusError(Status.UNAUTHENTICATED, "The account's id or secret is wrong");
  }

  async #byToken(refreshToken: string): Promise<AccountRecord> {
    const found = await this.#tokens.readRefreshToken(refreshToken);
    const account = found && (await this.#records.account(found.id));
    if (account !== undefined && account.serial === found?.serial) return account;
    const text = "The refresh token is not valid, or has expired: use the account's secret";
    throw new StatusError(Status.UNAUTHENTICATED, text);
  }
}
