// Subscribes to server-sent events while a component is mounted and the tab is visible, and
// reconnects automatically. Hidden tabs disconnect because a browser allows only six connections
// per server, and they could use them all.

import { useEffect, useRef, useState } from "preact/hooks";
import { isPaused, onPauseChange } from "./polling.ts";
import { reloadSession } from "./request.ts";

export type ConnectionState = "connecting" | "open" | "broken" | "forbidden";

const retryMs = 3_000;

/**
 * Subscribes to `url` and returns the connection state. `handlers` maps event names to callbacks.
 * If `url` is undefined, no connection is made.
 */
export function useEvents(
  url: string | undefined,
  handlers: Readonly<Record<string, (data: never) => void>>,
): ConnectionState {
  const latest = useRef(handlers);
  latest.current = handlers;
  const [state, setState] = useState<ConnectionState>("connecting");
  const names = Object.keys(handlers).join();
  useEffect(() => {
    if (url === undefined) return;
    setState("connecting");
    let source: EventSource | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const disconnect = () => {
      clearTimeout(timer);
      source?.close();
      source = undefined;
    };
    const connect = () => {
      disconnect();
      if (isPaused()) return;
      const opened = new EventSource(url);
      source = opened;
      opened.onopen = () => setState("open");
      opened.onerror = async () => {
        if (opened.readyState !== EventSource.CLOSED) return setState("broken");
        // EventSource does not retry after an HTTP error, so retry here. The server may be
        // starting, or the session may have expired.
        void reloadSession();
        const failureState = await diagnoseFailure(url);
        if (source !== opened) return;
        setState(failureState);
        timer = setTimeout(connect, retryMs);
      };
      for (const name of names.split(",")) {
        opened.addEventListener(name, (event) => {
          latest.current[name]?.(JSON.parse((event as MessageEvent<string>).data) as never);
        });
      }
    };
    connect();
    const stopListening = onPauseChange(connect);
    return () => {
      stopListening();
      disconnect();
    };
  }, [url, names]);
  return state;
}

/**
 * Repeats the request with fetch to learn why it failed, because EventSource does not expose the
 * status.
 */
async function diagnoseFailure(url: string): Promise<ConnectionState> {
  const reply = await fetch(url).catch(() => undefined);
  if (reply?.ok) void reply.body?.cancel();
  const error = reply?.status === 403 ? await reply.json().catch(() => undefined) : undefined;
  return error?.code === "forbidden" ? "forbidden" : "broken";
}
