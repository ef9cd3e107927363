// A test fixture with a Watch service over an in-memory history, and a client that decodes a
// stream's responses.

import { expect } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { WatchRequest, WatchResponse } from "../../../wire/generated/rpc.ts";
import { AuthStore } from "../../auth/auth-store.ts";
import { ArrayHistory } from "../../mvcc/testing/watch-fakes.ts";
import { WatchHub, type WatchHubLimits } from "../../mvcc/watch/watch-hub.ts";
import { WatchService, type WatchServiceOptions } from "../watch/watch-service.ts";
import type { WatchStream } from "../watch/watch-stream.ts";
import { anyCaller } from "./any-caller.ts";
import { FakeStreamCall, settle } from "./fake-stream-call.ts";

export class Bench {
  readonly history = new ArrayHistory();
  readonly hub: WatchHub;
  readonly clock = new ManualClock();
  readonly service: WatchService;

  constructor(options: WatchServiceOptions = {}, limits: Partial<WatchHubLimits> = {}) {
    this.hub = new WatchHub(this.history, limits);
    this.history.onBatch = (batch) => this.hub.publish(batch);
    const header = () => ({
      clusterId: 11n,
      memberId: 22n,
      revision: this.history.currentRevision,
      raftTerm: 3,
    });
    this.hub.onWork = () => this.#queueWork();
    const auth = new AuthStore({ stage: () => {} });
    const replica = { clusterId: 11n, memberId: 22n, header, watchHub: this.hub, auth };
    this.service = new WatchService(options, { replica, clock: this.clock, callers: anyCaller });
  }

  #queueWork(): void {
    setImmediate(() => {
      this.hub.flush();
      if (this.hub.catchUp()) this.#queueWork();
    });
  }

  open(): Client {
    const call = new FakeStreamCall();
    return new Client(call, this.service.open(call));
  }
}

type Create = Partial<{
  key: string;
  rangeEnd: string;
  startRevision: number;
  watchId: number;
  progressNotify: boolean;
  prevKv: boolean;
  fragment: boolean;
  filters: (0 | 1)[];
}>;

export class Client {
  readonly call: FakeStreamCall;
  readonly stream: WatchStream;

  constructor(call: FakeStreamCall, stream: WatchStream) {
    this.call = call;
    this.stream = stream;
  }

  create(fields: Create): void {
    const { key = "", rangeEnd = "", ...rest } = fields;
    const value = { ...rest, key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd) };
    this.#send(WatchRequest.fromPartial({ requestUnion: { $case: "createRequest", value } }));
  }

  cancel(watchId: number): void {
    const value = { watchId };
    this.#send(WatchRequest.fromPartial({ requestUnion: { $case: "cancelRequest", value } }));
  }

  progress(): void {
    this.#send(WatchRequest.fromPartial({ requestUnion: { $case: "progressRequest", value: {} } }));
  }

  /** Empties the send buffer, as if the client had read everything. */
  drain(): void {
    this.call.bufferedBytes = 0;
    this.stream.onDrain();
  }

  /** Returns the responses since the last call, without the ids in their headers. */
  async received(): Promise<Record<string, unknown>[]> {
    await settle();
    return this.call.messages.splice(0).map((message) => {
      const response = WatchResponse.decode(message);
      expect(message.equals(WatchResponse.encode(response).finish())).toBe(true);
      expect(response.header).toMatchObject({ clusterId: 11n, memberId: 22n, raftTerm: 3 });
      const short: Record<string, unknown> = {
        id: response.watchId,
        rev: response.header?.revision,
      };
      for (const name of ["created", "canceled", "compactRevision", "cancelReason", "fragment"]) {
        const value = response[name as "created"];
        if (value) short[name] = value;
      }
      if (response.events.length > 0) {
        short.events = response.events.map((event) => {
          const kv = event.kv;
          const was = event.prevKv ? ` was ${Buffer.from(event.prevKv.value)}` : "";
          const value = event.type === 1 ? " deleted" : `=${Buffer.from(kv?.value ?? [])}`;
          return `${kv?.modRevision} ${Buffer.from(kv?.key ?? [])}${value}${was}`;
        });
      }
      return short;
    });
  }

  #send(request: WatchRequest): void {
    const bytes = Buffer.from(WatchRequest.encode(request).finish());
    this.stream.onMessage(Buffer.concat([Buffer.alloc(3), bytes]), 3, 3 + bytes.length);
  }
}
