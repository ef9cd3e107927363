// --auth-token="": nobody can log in, and only certificates tell who calls.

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
