// 6. Traces one Put through a member. Each line is printed by the method that performs the step.
//
//   node examples/learn/6-put.mjs
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Portal } from "../../dist/src/portal.js";
import { ServerUnaryCall } from "../../dist/src/rpc/grpc/server/server-unary-call.js";
import { StateMachine } from "../../dist/src/store/member/apply/state-machine.js";
import { MemberReplica } from "../../dist/src/store/member/replica/member-replica.js";
import { WatchHub } from "../../dist/src/store/mvcc/watch/watch-hub.js";
import { WriteTxn } from "../../dist/src/store/mvcc/write-txn.js";
import { RawNode } from "../../dist/src/store/raft/raw-node.js";
import { Wal } from "../../dist/src/store/wal/wal.js";

let isTracing = false;

/** Wraps a method so that it prints a description of each call before it runs. */
function trace({ prototype }, method, describe) {
  const work = prototype[method];
  prototype[method] = function (...args) {
    const text = isTracing && describe(...args);
    if (text) console.log(text);
    return work.apply(this, args);
  };
}

trace(ServerUnaryCall, "onData", () => "rpc     receives the call");
trace(MemberReplica, "propose", () => "member  proposes the write");
trace(RawNode, "propose", () => "raft    appends it to the log");
trace(Wal, "append", ([entry]) => entry && `wal     writes entry ${entry.index} to disk`);
trace(StateMachine, "apply", ({ index }) => `member  applies committed entry ${index}`);
trace(WriteTxn, "putRange", (key) => `mvcc    creates a new version of ${key}`);
trace(WatchHub, "publish", ({ revision }) => `mvcc    publishes revision ${revision}`);
trace(ServerUnaryCall, "reply", () => "rpc     sends the reply");

const dataDir = mkdtempSync(join(tmpdir(), "portal-learn-"));
const portal = await Portal.start({ dataDir });
isTracing = true;
const { revision } = await portal.client.put("greeting", "hello");
isTracing = false;
console.log(`client  receives revision ${revision}`);

const folder = join(dataDir, "member", "wal");
const log = Buffer.concat(readdirSync(folder).map((file) => readFileSync(join(folder, file))));
console.log(`\nThe WAL on disk contains "hello": ${log.includes("hello")}`);
await portal.close();

const again = await Portal.start({ dataDir });
console.log(`After a restart, greeting is ${(await again.client.get("greeting")).text}`);
await again.close();
rmSync(dataDir, { recursive: true });
