import { expect, test, vi } from "vitest";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { MemberAttributes } from "./publish-attributes.ts";
import { type PublishDependencies, publishAttributes } from "./publish-attributes.ts";

function publishAlone(firstError: Error, hasFlushFailed = false): Promise<void> {
  const proposeAsync = vi.fn().mockRejectedValueOnce(firstError).mockResolvedValue(undefined);
  const dependencies = {
    replica: { proposeAsync },
    stateMachine: { publishCommands: () => [[0, Buffer.alloc(0)]] },
    loop: { isSingleMember: true },
    leadership: { changed: async () => {} },
    disk: { hasFlushFailed },
    snapshots: {},
  };
  return publishAttributes({} as MemberAttributes, dependencies as unknown as PublishDependencies);
}

test("a single member's start waits for a backlog of flushes, but fails on other errors", async () => {
  await expect(publishAlone(toStatusError(EtcdErrors.tooManyRequests))).resolves.toBeUndefined();
  await expect(publishAlone(toStatusError(EtcdErrors.timeout))).rejects.toThrow("timed out");
  await expect(publishAlone(toStatusError(EtcdErrors.tooManyRequests), true)).rejects.toThrow(
    "too many",
  );
});
