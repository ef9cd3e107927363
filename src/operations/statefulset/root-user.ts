// Keeps authentication enabled, and the password of `root` equal to the contents of a file. A member
// proposes the changes itself, so it needs neither the old password nor a client certificate.

import { readFile } from "node:fs/promises";
import type { Logger } from "../../base/log/logger.ts";
import { PasswordWorkers } from "../../store/api/auth/password-workers.ts";
import { ConfigError, describeReadError } from "../../store/config/config-error.ts";
import { CommandField } from "../../store/member/apply/command-field.ts";
import type { Replica } from "../../store/member/replica/replica.ts";
import * as rpc from "../../wire/generated/rpc.ts";

const name = "root";
const requester = { sender: "statefulset" };
/** bcrypt ignores any further bytes. */
const maxPasswordBytes = 72;

export interface RootUserOptions {
  readonly passwordFile: string;
  readonly bcryptCost: number;
}

export class RootUser {
  readonly #options: RootUserOptions;
  readonly #replica: () => Pick<Replica, "auth" | "proposeAsync">;
  readonly #log: Logger;
  /** It caches successful comparisons, so an unchanged password costs no bcrypt round. */
  readonly #passwords = new PasswordWorkers();

  constructor(
    options: RootUserOptions,
    dependencies: {
      readonly replica: () => Pick<Replica, "auth" | "proposeAsync">;
      readonly log: Logger;
    },
  ) {
    this.#options = options;
    this.#replica = dependencies.replica;
    this.#log = dependencies.log;
  }

  /** Proposes only the steps that are missing, so a new leader can finish an interrupted call. */
  async ensure(): Promise<void> {
    const { auth } = this.#replica();
    const password = await readRootPassword(this.#options.passwordFile);
    const user = auth.user(name);
    if (user === undefined) {
      const fields = { name, hashedPassword: await this.#hash(password), options: {} };
      const request = rpc.AuthUserAddRequest.fromPartial(fields);
      await this.#propose("authUserAdd", rpc.AuthUserAddRequest.encode(request));
    } else if (user.noPassword) {
      throw new Error(
        "root was created with --no-password, so it cannot be given one. Clear auth.secretName, delete root while authentication is disabled, and set auth.secretName again",
      );
    } else if (!(await this.#passwords.isMatch(password, user.passwordHash, requester))) {
      const request = { name, password: "", hashedPassword: await this.#hash(password) };
      const message = rpc.AuthUserChangePasswordRequest.encode(request);
      await this.#propose("authUserChangePassword", message);
      this.#log.info("changed the password of root", { file: this.#options.passwordFile });
    }
    if (auth.enabled) return;
    const grant = rpc.AuthUserGrantRoleRequest.encode({ user: name, role: name });
    await this.#propose("authUserGrantRole", grant);
    await this.#propose("authEnable", rpc.AuthEnableRequest.encode({}));
    this.#log.info("enabled authentication");
  }

  close(): Promise<void> {
    return this.#passwords.close();
  }

  async #hash(password: string): Promise<string> {
    const hash = await this.#passwords.hash(password, this.#options.bcryptCost, requester);
    return Buffer.from(hash).toString("base64");
  }

  async #propose(field: keyof typeof CommandField, message: { finish(): Uint8Array }) {
    const replica = this.#replica();
    await replica.proposeAsync(CommandField[field], message.finish(), replica.auth.rootInfo);
  }
}

/**
 * Rejects with a ConfigError if the file holds no usable password. Line breaks at its end are not
 * part of the password.
 */
export async function readRootPassword(file: string): Promise<string> {
  const text = await readFile(file, "utf8").catch((error: unknown) => {
    throw new ConfigError(`cannot read the password of root: ${describeReadError(error, file)}`);
  });
  const password = text.replace(/[\r\n]+$/, "");
  const problem = problemOf(password);
  if (problem === undefined) return password;
  throw new ConfigError(`the password of root in ${file} ${problem}`, {
    hint: "Create the Secret with `kubectl create secret generic NAME --from-literal=password=...`.",
  });
}

function problemOf(password: string): string | undefined {
  if (password === "") return "is empty";
  if (/[\r\n]/.test(password)) return "contains a line break";
  if (/[\0\ufeff\ufffd]/.test(password)) return "is not plain UTF-8 text";
  if (Buffer.byteLength(password) > maxPasswordBytes) return `exceeds ${maxPasswordBytes} bytes`;
  return undefined;
}
