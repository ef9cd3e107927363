// The token provider for `--auth-token=""`. Logins always fail, so only client certificates
// identify users.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { TokenProvider } from "./token-provider.ts";

export const noTokenProvider: TokenProvider = {
  find: () => undefined,
  isUndecided: () => false,
  whenDecided: () => Promise.resolve(),
  newSeed: () => "",
  issue: () => Promise.reject(toStatusError(EtcdErrors.authFailed)),
  close: () => {},
};
