// The sign-in form, shown when the store has authentication enabled. It accepts the store's own
// users.

import { useState } from "preact/hooks";
import type { SessionView } from "../api.ts";
import { Logo } from "./components/icon.tsx";
import { FailureNotice } from "./components/notice.tsx";
import { RequestFailure, request, session } from "./lib/request.ts";
import { userKey } from "./lib/use-permissions.ts";

export function SignIn() {
  const [failure, setFailure] = useState<RequestFailure>();
  const [isBusy, setBusy] = useState(false);
  const signIn = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const [name, password] = [String(form.get("name")), String(form.get("password"))];
    setBusy(true);
    try {
      const view = await request<SessionView>("POST", "/api/session", { name, password });
      localStorage.setItem(userKey, name);
      session.set(view);
    } catch (error) {
      if (!(error instanceof RequestFailure)) throw error;
      setFailure(error);
      setBusy(false);
    }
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
