// Assembles a member's authentication: the configured token type, the password workers and the Auth
// service.

import { hasNativeCrc32c } from "../../base/encoding/crc32c.ts";
import type { Logger } from "../../base/log/logger.ts";
import { RateLimitedLogger } from "../../base/log/rate-limited-logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import { AuthService } from "../api/auth/auth-service.ts";
import { Callers } from "../api/auth/callers.ts";
import { JwtSigner } from "../api/auth/jwt-signer.ts";
import { JwtTokenProvider } from "../api/auth/jwt-token-provider.ts";
import { type PostToPeer, relayLogin } from "../api/auth/login-relay.ts";
import { PasswordWorkers } from "../api/auth/password-workers.ts";
import { SimpleTokenProvider } from "../api/auth/simple-token-provider.ts";
import { noTokenProvider, type TokenProvider } from "../api/auth/token-provider.ts";
import { type JwtSettings, readJwtKeys } from "../config/auth-token.ts";
import { requestTimeoutOf, type ServerConfig } from "../config/server-config.ts";
import type { MemberReplica } from "../member/replica/member-replica.ts";
import { reportMissingAddon } from "./missing-addon.ts";

const logLinesPerSecond = 10;

export interface MemberAuth {
  readonly callers: Callers;
  readonly service: AuthService;
  close(): void;
}

/**
 * Loads the JWT keys if JWTs are configured. Throws a ConfigError, so call it before opening
 * anything else.
 */
export function readTokenKeys({ auth }: ServerConfig): JwtSettings | undefined {
  return auth.token.kind === "jwt" ? readJwtKeys(auth.token.options) : undefined;
}

export function memberAuth(
  replica: MemberReplica,
  config: ServerConfig,
  keys: JwtSettings | undefined,
  logger: Logger,
  clock: Clock,
  post: PostToPeer | undefined,
): MemberAuth {
  const log = rateLimited(logger.named("api/auth"), clock);
  const tokens = tokenKind(replica, config, keys, clock);
  const callers = new Callers({
    auth: replica.auth,
    tokens,
    byCertificate: config.tls.clientCertAuth,
    onInvalidToken: (fingerprint) =>
      log.warn("invalid auth token", { "token-fingerprint": fingerprint }),
  });
  const passwords = new PasswordWorkers(() => {
    // The report about the checksum addon at startup already covers passwords.
    if (hasNativeCrc32c) reportMissingAddon("@node-rs/bcrypt", logger);
  });
  const { bcryptCost } = config.auth;
  const relay = post && {
    isNeeded: () => replica.service.sendsAway && replica.service.fault !== "cutOff",
    send: (entry: Uint8Array) => relayLogin(entry, replica, post),
  };
  const dependencies = { replica, callers, passwords, tokens, log, clock, relay };
  return {
    callers,
    service: new AuthService({ bcryptCost }, dependencies),
    close: () => {
      tokens.close();
      void passwords.close();
    },
  };
}

function tokenKind(
  replica: MemberReplica,
  { auth, member }: ServerConfig,
  keys: JwtSettings | undefined,
  clock: Clock,
): TokenProvider {
  const dependencies = { auth: replica.auth, clock };
  if (keys !== undefined)
    return new JwtTokenProvider({ ...dependencies, signer: new JwtSigner(keys) });
  if (auth.token.kind !== "simple") return noTokenProvider;
  const appliedIndex = () => replica.appliedIndex;
  const whenCaughtUp = (onReadable: () => void) => replica.readIndex({ onReadable, fail() {} });
  const options = { ttlMs: auth.tokenTtlMs, waitMs: requestTimeoutOf({ member }) };
  return new SimpleTokenProvider(options, {
    ...dependencies,
    appliedIndex,
    refuses: replica.service.refuses,
    whenCaughtUp,
  });
}

/** Unauthenticated clients can trigger these warnings, so their rate is limited. */
function rateLimited(log: Logger, clock: Clock): Pick<Logger, "warn"> {
  const limited = new RateLimitedLogger({ maxLines: logLinesPerSecond, periodMs: 1_000 }, clock);
  return {
    warn: (message, fields) =>
      limited.log((suppressed) => {
        if (suppressed > 0) log.warn("suppressed similar log lines", { lines: suppressed });
        log.warn(message, fields);
      }),
  };
}
