// The root component. It loads the session, renders the menu and the current page, and installs the
// global keyboard shortcuts.

import { useEffect, useLayoutEffect, useMemo } from "preact/hooks";
import type { SessionView } from "../api.ts";
import { RolesPage } from "./access/roles-page.tsx";
import { UsersPage } from "./access/users-page.tsx";
import { AgentPage } from "./agents/agent-page.tsx";
import { AgentsPage } from "./agents/agents-page.tsx";
import { ClusterPage } from "./cluster/cluster-page.tsx";
import { MaintenancePage } from "./cluster/maintenance-page.tsx";
import { Help } from "./components/help.tsx";
import { Menu } from "./components/menu.tsx";
import { Empty, FailureNotice } from "./components/notice.tsx";
import { StaleBanner } from "./components/stale-banner.tsx";
import { ToastList } from "./components/toast-list.tsx";
import { KeysPage } from "./keys/keys-page.tsx";
import { LeasesPage } from "./leases/leases-page.tsx";
import { LocksPage } from "./leases/locks-page.tsx";
import { isSessionExpired, session, updateSession } from "./lib/request.ts";
import { goTo, linkTo, type Route, route } from "./lib/route.ts";
import { focusSearch, isHelpOpen, listenForShortcuts, moveInList } from "./lib/shortcuts.ts";
import { useStore } from "./lib/store.ts";
import { switchTheme } from "./lib/theme.ts";
import { useResource } from "./lib/use-resource.ts";
import { LoadPage } from "./load/load-page.tsx";
import { pageLinks } from "./page-links.ts";
import { DeploymentsPage } from "./scheduler/deployments-page.tsx";
import { EventsPage } from "./scheduler/events-page.tsx";
import { SignIn, SignInAgain } from "./sign-in.tsx";
import { WorkerPage } from "./workers/worker-page.tsx";
import { WorkersPage } from "./workers/workers-page.tsx";

export function App() {
  const { value, failure } = useResource<SessionView>("/api/session");
  const view = useStore(session);
  useEffect(() => {
    if (value) updateSession(value);
  }, [value]);
  if (!view) {
    return failure ? (
      <main class="sign-in">
        <FailureNotice failure={failure} />
      </main>
    ) : null;
  }
  return view.state === "signed-out" ? <SignIn /> : <Layout session={view} />;
}

function Layout({ session: view }: { readonly session: SessionView }) {
  const now = useStore(route);
  const isExpired = useStore(isSessionExpired);
  const visiblePages = useMemo(
    () => pageLinks.filter(({ needsScheduler: isScheduler }) => !isScheduler || view.hasScheduler),
    [view.hasScheduler],
  );
  // A layout effect installs the shortcuts before the first paint, so no key press is missed.
  useLayoutEffect(() => {
    const toPages = visiblePages.map(({ id, letter }) => [`g ${letter}`, () => goTo(linkTo([id]))]);
    return listenForShortcuts({
      ...Object.fromEntries(toPages),
      "/": focusSearch,
      j: () => moveInList(1),
      k: () => moveInList(-1),
      t: switchTheme,
      "?": () => isHelpOpen.set(true),
    });
  }, [visiblePages]);
  // Close the shortcut help on any navigation, including the Back button.
  useLayoutEffect(() => isHelpOpen.set(false), [now]);
  const pageKeys = visiblePages.map(({ letter, label }) => ({ keys: `g ${letter}`, text: label }));
  return (
    <div class="frame">
      <button type="button" class="skip" onClick={skipToContent}>
        Skip to content
      </button>
      <Menu places={visiblePages} current={now.path[0] ?? "cluster"} session={view} />
      <main id="content" tabIndex={-1}>
        <StaleBanner />
        <Page route={now} />
      </main>
      <ToastList />
      <Help pages={pageKeys} />
      {isExpired && <SignInAgain session={view} />}
    </div>
  );
}

function Page({ route: { path, query } }: { readonly route: Route }) {
  const [place = "cluster", name] = path;
  switch (place) {
    case "cluster":
      return <ClusterPage />;
    case "load":
      return <LoadPage />;
    case "keys":
      return <KeysPage query={query} />;
    case "workers":
      if (name === undefined) return <WorkersPage />;
      return <WorkerPage key={name} name={name} query={query} />;
    case "agents":
      return name === undefined ? <AgentsPage /> : <AgentPage key={name} name={name} />;
    case "deployments":
      return <DeploymentsPage />;
    case "events":
      return <EventsPage />;
    case "leases":
      return <LeasesPage id={query.id} />;
    case "locks":
      return <LocksPage />;
    case "users":
      return <UsersPage />;
    case "roles":
      return <RolesPage />;
    case "maintenance":
      return <MaintenancePage />;
    default:
      return (
        <Empty title="Page not found">
          Choose a page from the menu, or press <kbd>?</kbd> to list the keyboard shortcuts.
        </Empty>
      );
  }
}

/**
 * Moves the focus to the main content. An anchor link would not work, because the URL fragment
 * holds the route.
 */
function skipToContent(): void {
  document.getElementById("content")?.focus();
}
