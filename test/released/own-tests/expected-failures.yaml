# The tests of earlier releases that may fail on the current code. docs/internals/testing.md explains the reasons.
#
# `tests` maps a file's path in the release to parts of test titles, or to "*" for any title.
# `count` is the number of failures in a family. `sometimes` marks failures that depend on timing.
# `hangs` skips tests that would only wait for their timeout.

# The client

- releases: [0.3.0, 0.4.0]
  reason: contradiction
  why: The test expects `op.put` to refuse `ttlMs`, which programs for 0.5.0 pass to it.
  tests:
    src/client/kv/update.member.test.ts: [rejects invalid arguments without writing]

- releases: [0.3.0]
  reason: contradiction
  why: Since 0.4.0, a watch whose previous value is compacted delivers the event without that value, as etcd does.
  tests:
    test/grpc-proxy.member.test.ts: [a compacted previous value cancels only the watches that request it]

- releases: [0.4.0]
  reason: internals
  why: The test intercepts the internal transport, and waits for an update to read with Txn instead of Range.
  hangs: true
  tests:
    src/client/kv/update-queue.member.test.ts: [an update that joins during a read sees a write that preceded its call]

- releases: [0.4.0]
  reason: internals
  why: The tests reorder requests inside the internal transport, while it tells the client that the member keeps their order.
  sometimes: true
  tests:
    src/client/connection/call-order.member.test.ts: [calls that are not awaited act in sequence]

- releases: [0.4.0]
  reason: contradiction
  why: The test waits until nearly all writes of a burst are in flight ahead of the reads between them, whereas 0.5.0 keeps their order.
  hangs: true
  tests:
    src/client/connection/call-order.member.test.ts: [a long burst of writes overlaps]

- releases: [0.4.0]
  reason: contradiction
  why: On a Portal member, 0.5.0 applies the plain writes of all keys in the order of their calls, so none passes a put that waits for its lease.
  hangs: true
  tests:
    src/client/connection/call-order.member.test.ts: ["a hung write delays only its key, and a call that gives up"]

- releases: [0.4.0]
  reason: contradiction
  why: The test allows five writes. In 0.5.0, the reads between a key's first eight updates see exactly the earlier ones, which takes nine writes.
  tests:
    src/client/kv/update-queue.member.test.ts: [reads between the updates of a busy key do not cost a write each]

- releases: [0.5.0]
  reason: contradiction
  why: The tests expect fractional revisions for combined updates. Programs for 0.3.0 and 0.4.0 need whole numbers.
  tests:
    src/client/kv/update-batch.member.test.ts: [a replaced result passes no guard, the revision of a replaced result sorts]

- releases: [0.5.0]
  reason: contradiction
  why: The test expects an update's function to delay the writes of other keys, which makes programs for 0.4.0 time out.
  tests:
    src/client/connection/write-order.member.test.ts: [a blocked event loop does not make a function count as slow]

# Typed values

- releases: [0.4.0]
  reason: contradiction
  why: 0.4.0 guessed which copies inherit hidden data. In 0.5.0, a write of a copy drops that data and warns, unless it passes `hidden`.
  count: 239
  tests:
    src/client/typed/rolling-deploy.member.test.ts: ["*"]

- releases: [0.4.0]
  reason: contradiction
  why: These tests also write copies, for which 0.5.0 drops hidden data and warns.
  tests:
    src/client/typed/typed-keys.member.test.ts: [calls on one key keep their order]
    src/client/typed/value-encoder.member.test.ts: [an update keeps a value that a fallback hides]

- releases: [0.4.0]
  reason: contradiction
  why: The tests expect the refusal of writes that 0.5.0 accepts.
  tests:
    src/client/typed/value-encoder.member.test.ts: [refuses a copy under a new key, refuses a schema that would read the clock]

- releases: [0.5.0]
  reason: wrong result
  why: The tests expect a write to fail or to count twice after a fault. It now takes effect once and succeeds.
  tests:
    src/adapters/expiring-keys.member.test.ts:
      - a write, a delete and a clear are not sent again if their reply is lost
      - after a lost reply, the rate limiter errs toward the limit and does not fail
      - an increment is not repeated if it creates the key
      - an update whose reply is lost succeeds, but never overwrites a later write
    src/client/connection/write-order.member.test.ts: [a refused write is retried in its place]
    src/client/kv/update-batch.member.test.ts: [a lost reply is unknown to the writers]

- releases: [0.3.0, 0.4.0, 0.5.0]
  reason: wrong result
  why: The test expects a write to stay on a silent member. It now moves with the client, and takes effect once.
  tests:
    src/client/connection/failover.member.test.ts: ["leave a silent member, and a write is not repeated"]

- releases: [0.3.0, 0.4.0, 0.5.0]
  reason: wrong result
  why: The test waits for a late copy of a lock's write to take effect, which its number now prevents.
  hangs: true
  tests:
    src/client/connection/failover.member.test.ts: [late copies of repeated writes do not undo later writes]

- releases: [0.4.0]
  reason: wrong result
  why: The tests expect a write to fail or to count twice after a lost reply. It now takes effect once and succeeds.
  tests:
    src/adapters/expiring-keys.member.test.ts:
      - after a lost reply, the rate limiter errs toward the limit
      - an increment gives up if every reply is lost
    src/client/kv/update-queue.member.test.ts: [a lost reply is unknown to the writers]

# The adapters

- releases: [0.4.0]
  reason: internals
  why: The test counts reads as Txn requests on the internal transport, and they are now Range requests.
  tests:
    src/adapters/expiring-keys.member.test.ts: [the rate limiter skips its reads]

- releases: [0.4.0]
  reason: internals
  why: The internal class `KeyBatcher` no longer exists.
  count: 4
  tests:
    src/adapters/key-batcher.member.test.ts: ["*"]

# The libraries

- releases: [0.3.0, 0.4.0]
  reason: internals
  why: The tests give the internal keepalive class a fake connection, whose interface has changed.
  tests:
    src/rpc/grpc/building-blocks.test.ts: [pings after silence, keeps a connection open while data still arrives]

- releases: [0.3.0]
  reason: wrong result
  why: 0.3.0 ignored a bare number in place of the options, and stored a record forever that was meant to expire.
  tests:
    test/micro/no-silent-loss.test.ts: ["with a warning: a bare number"]

# The commands

- releases: [0.3.0]
  reason: contradiction
  why: Where 0.3.0 refused `worker exec` without `--remote`, 0.4.0 runs the command on an agent.
  tests:
    src/cli/worker/deploy-action.process.test.ts: [a deploy keeps the other settings]
    src/scheduler/tokens/token-routes.process.test.ts: [an operator's own command never gets the variables]

- releases: [0.4.0]
  reason: contradiction
  why: 0.5.0 gives a site in `portal.yaml` quicker restarts by default, and its version of the test expects them.
  tests:
    src/cli/app/app-commands.member.test.ts: [turns a site and its siblings into an app that loses nothing]

- releases: [0.3.0, 0.4.0]
  reason: contradiction
  why: The page quotes the hint for a full store, and the same test in 0.5.0 requires a longer hint.
  tests:
    test/operate.process.test.ts: [operate/troubleshooting.md]

- releases: [0.3.0]
  reason: contradiction
  why: The page quotes the output of a rollback, which since 0.4.0 begins with what the rollback replaces.
  tests:
    test/operate.process.test.ts: [scheduler/README.md]

- releases: [0.3.0]
  reason: contradiction
  why: Since 0.4.0, a rollback of deployed code keeps the current secrets unless it names a generation.
  tests:
    src/cli/worker/secret-file.process.test.ts: [imports a file as secrets that stay out of the code and follow a rollback]

- releases: [0.5.0]
  reason: internals
  why: The test derives the manual's path from its own location among the sources.
  tests:
    src/cli/main-command.test.ts: [the help ends with the manual's path]

# REST

- releases: [0.3.0, 0.4.0]
  reason: internals
  why: The test passes headers to an internal method that now takes the request.
  tests:
    src/scheduler/transfer/session.member.test.ts: [resolves a token from a cookie]
