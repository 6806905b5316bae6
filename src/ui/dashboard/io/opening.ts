import { messageOf } from "../../../lib/index.ts";
import { fetchWithKey } from "./fetch-transport.ts";
import type { AskedAhead, HeadStart } from "./head-start.ts";
import { findDoor, signInWithTicket, storedKey } from "./session.ts";

/**
 * Stands in the document. It signs in and asks for what the first view needs, two rounds of
 * requests, while the browser fetches and compiles the page's script.
 */

async function open(): Promise<HeadStart> {
  const signingIn = signInWithTicket().then(
    (key) => ({ key, refusal: "" }),
    (error: unknown) => ({ key: undefined, refusal: messageOf(error) }),
  );
  const door = forLater(findDoor());
  // An address that is opened twice does not sign anybody out.
  const before = storedKey();
  const { key = before, refusal } = await signingIn;
  return { key, refusal, door, asked: key === undefined ? new Map() : askAhead(key) };
}

function askAhead(key: string): Map<string, AskedAhead> {
  const asked = new Map<string, AskedAhead>();
  const ask = (path: string) => {
    const over = new AbortController();
    const answer = forLater(fetchWithKey(key, { method: "GET", path, signal: over.signal }));
    asked.set(path, { answer, over });
  };
  // A hidden tab has no watch.
  const watch = "/v1/watch";
  if (!document.hidden) ask(watch);
  const giveUp = () => {
    asked.get(watch)?.over.abort();
    asked.delete(watch);
  };
  document.addEventListener("visibilitychange", giveUp, { once: true });
  ask("/v1/whoami");
  return asked;
}

/** Its failure is told by whoever takes it, and not as unhandled before. */
function forLater<T>(answer: Promise<T>): Promise<T> {
  answer.catch(() => undefined);
  return answer;
}

globalThis.skeinHeadStart = open();
