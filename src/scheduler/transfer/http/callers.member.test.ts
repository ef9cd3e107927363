import { expect, test } from "vitest";
import { isStoreShared, startTestDashboard } from "../../../dashboard/testing/dashboard.ts";

test.skipIf(isStoreShared)(
  "records a session's user, and shows a refusal as an error",
  async () => {
    await using dashboard = await startTestDashboard();
    const { auth } = dashboard.client;
    await dashboard.request("POST", "/manage/create", { name: "web", run: { shell: "x" } });
    await auth.roleAdd("team");
    await auth.roleGrantPermission("team", "readwrite", { prefix: "scheduler" });
    for (const name of ["root", "Zoë B", "guest"]) await auth.userAdd(name, { password: "secret" });
    await auth.userGrantRole("root", "root");
    await auth.userGrantRole("Zoë B", "team");
    await auth.enable();
    const signIn = async (name: string) => {
      const { headers } = await dashboard.request("POST", "/api/session", {
        name,
        password: "secret",
      });
      return (headers["set-cookie"] as string[]).map((cookie) => cookie.split(";")[0]);
    };
    const [[session, name], [guestSession, guestName]] = [
      await signIn("Zoë B"),
      await signIn("guest"),
    ];
    const restart = async (cookie: string) =>
      (await dashboard.request("POST", "/manage/workers/web/restart", {}, { cookie })).body;
    expect(await restart(`${session}; ${guestName}`)).toMatchObject({ changedBy: "127.0.0.1" });
    expect(await restart(`${session}; ${name}`)).toMatchObject({ changedBy: "Zoë B" });

    const ofWorker = ["why", "history", "logs", "log-sources", "usage", "traffic"].map(
      (it) => `workers/web/${it}`,
    );
    const paths = ["workers", "jobs", "agents", "events", "webhook", "watch", ...ofWorker];
    for (const url of ["/metrics", ...paths.map((path) => `/manage/${path}`)]) {
      const { status } = await dashboard.request("GET", url, undefined, {
        cookie: `${guestSession}`,
      });
      expect(status, url).toBe(403);
    }
  },
);
