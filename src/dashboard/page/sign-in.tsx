// The sign-in form, shown when the store has authentication enabled. It accepts the store's own
// users.

import type { SessionView } from "../api.ts";
import { Logo } from "./components/icon.tsx";
import { FailureNotice } from "./components/notice.tsx";
import { request, session } from "./lib/request.ts";
import { useAction } from "./lib/use-action.ts";
import { userKey } from "./lib/use-permissions.ts";

export function SignIn() {
  const { failure, isBusy, run } = useAction();
  const signIn = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const [name, password] = [String(form.get("name")), String(form.get("password"))];
    await run(async () => {
      const view = await request<SessionView>("POST", "/api/session", { name, password });
      localStorage.setItem(userKey, name);
      session.set(view);
    });
  };
  return (
    <main class="sign-in">
      <form onSubmit={signIn}>
        <h1>
          <Logo /> Portal
        </h1>
        <p class="lead">Sign in with a user account of this cluster.</p>
        <FailureNotice failure={failure} />
        <label>
          Name
          <input name="name" autocomplete="username" required autofocus spellcheck={false} />
        </label>
        <label>
          Password
          <input name="password" type="password" autocomplete="current-password" required />
        </label>
        <button type="submit" class="primary" disabled={isBusy}>
          Sign in
        </button>
      </form>
    </main>
  );
}
