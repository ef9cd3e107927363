// The token provider for `--auth-token=""`. Logins always fail, so only client certificates
// identify users.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { TokenKind } from "./token-provider.ts";

export const noTokenKind: TokenKind = {
  find: () => undefined,
  isUndecided: () => false,
  whenDecided: () => Promise.resolve(),
  newSeed: () => "",
  issue: () => Promise.reject(toStatusError(EtcdErrors.authFailed)),
  close: () => {},
};
