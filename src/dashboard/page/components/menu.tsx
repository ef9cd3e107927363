// The navigation menu. It is a sidebar in a wide window, and a bottom bar on a phone, where "More"
// reveals the remaining items.

import { useState } from "preact/hooks";
import type { SessionView } from "../../api.ts";
import { request, session } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { isHelpOpen } from "../lib/shortcuts.ts";
import { useStore } from "../lib/store.ts";
import { switchTheme, theme } from "../lib/theme.ts";
import { attempt } from "../lib/toasts.ts";
import { mayEnd } from "../lib/unsaved-text.ts";
import { userKey } from "../lib/use-permissions.ts";
import type { PageLink } from "../page-links.ts";
import { Icon, Logo } from "./icon.tsx";

interface MenuProps {
  readonly places: readonly PageLink[];
  readonly current: string;
  readonly session: SessionView;
}

/** Number of items that fit beside "More" on a phone. */
const maxPhoneItems = 4;

export function Menu({ places, current, session: view }: MenuProps) {
  const [isOpen, setOpen] = useState(false);
  const chosen = useStore(theme);
  return (
    <nav class={`menu${isOpen ? " open" : ""}`} aria-label="Pages">
      <a class="brand" href={linkTo(["cluster"])}>
        <Logo /> Portal
      </a>
      <ul>
        {places.map(({ id, label, letter, icon }, index) => (
          <li key={id} class={index >= maxPhoneItems ? "later" : ""}>
            <a
              href={linkTo([id])}
              data-keys={`g ${letter}`}
              aria-current={id === current ? "page" : undefined}
              onClick={() => setOpen(false)}
            >
              <Icon name={icon} />
              <span>{label}</span>
            </a>
          </li>
        ))}
      </ul>
      <div class="menu-end later">
        <button type="button" class="quiet" onClick={switchTheme}>
          <Icon name={chosen} />
          <span>
            {{ system: "Theme: system", light: "Theme: light", dark: "Theme: dark" }[chosen]}
          </span>
        </button>
        <button type="button" class="quiet" onClick={() => isHelpOpen.set(true)}>
          <span class="icon" aria-hidden="true">
            ?
          </span>
          <span>Shortcuts</span>
        </button>
        {view.state === "signed-in" && <SignedIn />}
      </div>
      <button type="button" class="more" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <Icon name="menu" />
        <span>More</span>
      </button>
    </nav>
  );
}

function SignedIn() {
  const name = localStorage.getItem(userKey);
  const signOut = () =>
    mayEnd("session") &&
    attempt(async () => session.set(await request<SessionView>("DELETE", "/api/session")));
  return (
    <p class="user">
      <span title={name ?? undefined}>{name ?? "Signed in"}</span>
      <button type="button" class="link" onClick={signOut}>
        Sign out
      </button>
    </p>
  );
}
