// Server-sent events while a component is on the screen and the page is looked at: a browser has only six connections
// to a server, and hidden pages would hold them all. It connects again by itself when the line breaks.

import { useEffect, useRef, useState } from "preact/hooks";
import { askSession } from "./request.ts";

export type LineState = "connecting" | "open" | "broken" | "forbidden";

const againMs = 3_000;

/** `handlers`: name of the event -> what to do with its data. An undefined address listens to nothing. */
export function useEvents(
  url: string | undefined,
  handlers: Readonly<Record<string, (data: never) => void>>,
): LineState {
  const latest = useRef(handlers);
  latest.current = handlers;
  const [state, setState] = useState<LineState>("connecting");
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
      if (document.hidden) return;
      const opened = new EventSource(url);
      source = opened;
      opened.onopen = () => setState("open");
      opened.onerror = async () => {
        if (opened.readyState !== EventSource.CLOSED) return setState("broken");
        // The browser gives up after a refusal: the server may be starting, or somebody has been signed out.
        void askSession();
        const refusal = await refusalOf(url);
        if (source !== opened) return;
        setState(refusal);
        timer = setTimeout(connect, againMs);
      };
      for (const name of names.split(",")) {
        opened.addEventListener(name, (event) => {
          latest.current[name]?.(JSON.parse((event as MessageEvent<string>).data) as never);
        });
      }
    };
    connect();
    document.addEventListener("visibilitychange", connect);
    return () => {
      document.removeEventListener("visibilitychange", connect);
      disconnect();
    };
  }, [url, names]);
  return state;
}

/** An EventSource does not tell with which status it was refused. */
async function refusalOf(url: string): Promise<LineState> {
  const reply = await fetch(url).catch(() => undefined);
  if (reply?.ok) void reply.body?.cancel();
  const error = reply?.status === 403 ? await reply.json().catch(() => undefined) : undefined;
  return error?.code === "forbidden" ? "forbidden" : "broken";
}
