// The sign-in forms, shown when the store has authentication enabled. They accept the store's own
// users.

import type { SessionView } from "../api.ts";
import { Dialog, DialogButtons } from "./components/dialog.tsx";
import { Logo } from "./components/icon.tsx";
import { FailureNotice } from "./components/notice.tsx";
import { request, session } from "./lib/request.ts";
import { mayEnd } from "./lib/unsaved-text.ts";
import { useAction } from "./lib/use-action.ts";
import { userKey } from "./lib/use-permissions.ts";

export function SignIn() {
  const { failure, isBusy, signIn } = useSignIn();
  return (
    <main class="sign-in">
      <form onSubmit={signIn}>
        <h1>
          <Logo /> Portal
        </h1>
        <p class="lead">Sign in with a user account of this cluster.</p>
        <FailureNotice failure={failure} />
        <Credentials user={null} />
        <button type="submit" class="primary" disabled={isBusy}>
          Sign in
        </button>
      </form>
    </main>
  );
}

/** Renews an expired session above the open page. That page holds its user's data, so the name is fixed. */
export function SignInAgain({ session: view }: { readonly session: SessionView }) {
  const { failure, isBusy, signIn } = useSignIn();
  const signOut = () => mayEnd("session") && session.set({ ...view, state: "signed-out" });
  return (
    <Dialog title="Your session has ended" onClose={signOut}>
      <form class="sign-in-again" onSubmit={signIn}>
        <p>Sign in to return to your unsaved changes.</p>
        <FailureNotice failure={failure} />
        <Credentials user={view.state === "signed-in" ? localStorage.getItem(userKey) : null} />
        <DialogButtons onClose={signOut}>
          <button type="submit" class="primary" disabled={isBusy}>
            Sign in
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

function Credentials({ user }: { readonly user: string | null }) {
  const name = user === null ? { autofocus: true } : { value: user, readOnly: true };
  return (
    <>
      <label>
        Name
        <input name="name" autocomplete="username" required spellcheck={false} {...name} />
      </label>
      <label>
        Password
        <input name="password" type="password" autocomplete="current-password" required />
      </label>
    </>
  );
}

function useSignIn() {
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
  return { failure, isBusy, signIn };
}
