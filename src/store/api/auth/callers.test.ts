import { expect, test } from "vitest";
import { EtcdErrors } from "../../../wire/errors.ts";
import { deleteUser, grantRole, revokeRole } from "../../auth/auth-changes.ts";
import { Callers, refuseStale, userOrRefusal } from "./callers.ts";
import { AuthWorld, callWith } from "./testing/auth-world.ts";
import { noTokenProvider } from "./token-provider.ts";

const invalidToken = EtcdErrors.invalidAuthToken.message;

test("a call never inherits the user of the previous call", () => {
  const world = new AuthWorld();
  const { callers } = world;
  const [root, ada, anonymous] = [
    callWith(world.logIn("root")),
    callWith(world.logIn("ada")),
    callWith(),
  ];
  const users = [root, root, anonymous, anonymous, ada, ada].map((call) => callers.of(call)?.user);
  expect(users).toEqual(["root", "root", undefined, undefined, "ada", "ada"]);
  expect(() => callers.requireUser(anonymous)).toThrow(EtcdErrors.userEmpty.message);
  expect(() => callers.requireRoot(ada)).toThrow(EtcdErrors.permissionDenied.message);
  world.changePassword("ada");
  expect(() => callers.of(ada)).toThrow(invalidToken);
});

test("a certificate names the user only if that is enabled, and without a token or a gateway", () => {
  const world = new AuthWorld();
  const callers = new Callers({ ...world, byCertificate: true });
  const call = callWith(undefined, "root");
  expect(world.callers.of(call)).toBeUndefined();
  expect(callers.of(call)?.user).toBe("root");
  expect(callers.of(callWith())).toBeUndefined();
  expect(callers.of(callWith(undefined, ["root", "ada"]))?.user).toBe("ada");
  expect(callers.of({ ...call, headers: ["grpcgateway-accept", "*/*"] })).toBeUndefined();
  expect(callers.of(callWith(world.logIn("ada"), "root"))?.user).toBe("ada");
  expect(() => callers.of(callWith("unknown", "root"))).toThrow(invalidToken);
  world.changeOtherRole();
  expect(callers.of(call)?.revision).toBe(world.auth.revision);
});

test("a stream does not refresh an outdated JWT, and refuses a JWT after a password change", () => {
  const world = new AuthWorld();
  const { auth } = world;
  const streamAt = (revision: number) => {
    const tokens = {
      ...noTokenProvider,
      find: () => ({ use: () => auth.infoOf("ada", revision) }),
    };
    const stream = new Callers({ auth, tokens, byCertificate: false }).stream(callWith("jwt"));
    stream.requireUser();
    return stream;
  };
  const [outdated, current] = [streamAt(auth.revision - 1), streamAt(auth.revision)];
  world.changeOtherRole();
  expect(auth.checkRevision(outdated.requireUser())).toBe(EtcdErrors.authOldRevision);
  expect(auth.checkRevision(current.requireUser())).toBeUndefined();
  world.changePassword("ada");
  expect(() => current.requireUser()).toThrow(invalidToken);
});

test("a monitor reports the loss of the root role only to a stream that needs it", () => {
  const world = new AuthWorld();
  const { auth, callers } = world;
  grantRole(auth, { user: "ada", role: "root" });
  const call = callWith(world.logIn("ada"));
  const refused: string[] = [];
  const stop = callers.monitor(call, true, () => refused.push("root"));
  callers.monitor(call, false, () => refused.push("user"));
  world.changeOtherRole();
  revokeRole(auth, { name: "ada", role: "root" });
  expect(refused).toEqual(["root"]);
  stop();
  deleteUser(auth, { name: "ada" });
  expect(refused).toEqual(["root", "user"]);
});

test("a delegation has its user's permissions, and ends with the login or its disposal", () => {
  const world = new AuthWorld();
  const { callers } = world;
  expect(callers.delegate(callWith())).toBeUndefined();
  expect(callers.delegate(callWith("unknown"))).toBeUndefined();
  const delegation = callers.delegate(callWith(world.logIn("ada")));
  const put = (key: string) => callers.checkPut(callWith(), delegation, Buffer.from(key));
  expect([put("own"), put("other")]).toEqual([undefined, EtcdErrors.permissionDenied]);
  world.changePassword("ada");
  expect(put("own")?.message).toBe(invalidToken);

  const root = callers.delegateRoot();
  expect(callers.requireRoot(callWith(root.token))?.user).toBe("root");
  root[Symbol.dispose]();
  expect(() => callers.of(callWith(root.token))).toThrow(invalidToken);
});

test("a read is refused if users or roles have changed since it was authorized", () => {
  const world = new AuthWorld();
  const ada = world.auth.infoOf("ada");
  expect(refuseStale(world.auth, ada)).toBeUndefined();
  world.changeOtherRole();
  expect(refuseStale(world.auth, ada)).toBe(EtcdErrors.authOldRevision);
  expect(refuseStale(world.auth, undefined)).toBeUndefined();
});

test("a monitor ends the stream of a JWT if the very first change is a new password", () => {
  const world = new AuthWorld();
  const info = world.auth.infoOf("root");
  const tokens = { ...noTokenProvider, find: () => ({ use: () => info }) };
  const refused: string[] = [];
  const callers = new Callers({ auth: world.auth, tokens, byCertificate: false });
  callers.monitor(callWith("jwt"), true, ({ message }) => refused.push(message));
  world.changePassword("root");
  expect(refused).toEqual([invalidToken]);
});

test("a failure to look up a token is not mistaken for a user", () => {
  const requireUser = () => {
    throw new TypeError("broken");
  };
  expect(() => userOrRefusal({ requireUser })).toThrow("broken");
});

test("without a token provider, every token is refused without being held", () => {
  const callers = new Callers({
    auth: new AuthWorld().auth,
    tokens: noTokenProvider,
    byCertificate: true,
  });
  expect(callers.isUndecided(callWith("seed.9"))).toBe(false);
  expect(() => callers.of(callWith("seed.9"))).toThrow(invalidToken);
});
