// 6. One Put on its way through a member. Each line is printed by the very method that works on it.
//
//   node examples/learn/6-put.mjs
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Portal } from "../../dist/src/portal.js";
import { ServerUnaryCall } from "../../dist/src/rpc/grpc/server/server-unary-call.js";
import { StateMachine } from "../../dist/src/store/member/apply/state-machine.js";
import { MemberReplica } from "../../dist/src/store/member/replica.js";
import { WatchHub } from "../../dist/src/store/mvcc/watch/watch-hub.js";
import { WriteTxn } from "../../dist/src/store/mvcc/write-txn.js";
import { RawNode } from "../../dist/src/store/raft/raw-node.js";
import { Wal } from "../../dist/src/store/wal/wal.js";

let isFollowing = false;

/** Lets a method say what it is called with before it does its work. */
function follow({ prototype }, method, describe) {
  const work = prototype[method];
  prototype[method] = function (...args) {
    const text = isFollowing && describe(...args);
    if (text) console.log(text);
    return work.apply(this, args);
  };
}

follow(ServerUnaryCall, "onData", () => "rpc     a call came: it waits for its outcome");
follow(MemberReplica, "propose", () => "node    proposes it");
follow(RawNode, "propose", () => "raft    gives it a place in the log");
follow(Wal, "append", ([entry]) => entry && `wal     writes entry ${entry.index} to the disk`);
follow(StateMachine, "apply", ({ index }) => `node    entry ${index} is committed: applies it`);
follow(WriteTxn, "putRange", (key) => `mvcc    makes a new version of ${key}`);
follow(WatchHub, "publish", ({ revision }) => `mvcc    tells watchers of revision ${revision}`);
follow(ServerUnaryCall, "reply", () => "rpc     answers the call");

const dataDir = mkdtempSync(join(tmpdir(), "portal-learn-"));
const portal = await Portal.start({ dataDir });
isFollowing = true;
const { revision } = await portal.client.put("greeting", "hello");
isFollowing = false;
console.log(`client  it is stored, as revision ${revision}`);

const folder = join(dataDir, "member", "wal");
const log = Buffer.concat(readdirSync(folder).map((file) => readFileSync(join(folder, file))));
console.log(`\nThe log on the disk has "hello" in it: ${log.includes("hello")}`);
await portal.close();

const again = await Portal.start({ dataDir });
console.log(`After a restart, greeting is ${(await again.client.get("greeting")).text}`);
await again.close();
rmSync(dataDir, { recursive: true });
