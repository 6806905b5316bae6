import { messageOf } from "../../../lib/index.ts";
import { fetchWithKey } from "./fetch-transport.ts";
import type { AskedAhead, HeadStart } from "./head-start.ts";
import { findDoor, signInWithTicket, storedKey } from "./session.ts";

/**
 * The inline bootstrap script. It signs in and prefetches the first screen's data, two round trips,
 * while the browser downloads and compiles the main bundle.
 */

async function open(): Promise<HeadStart> {
  const signingIn = signInWithTicket().then(
    (key) => ({ key, refusal: "" }),
    (error: unknown) => ({ key: undefined, refusal: messageOf(error) }),
  );
  const door = forLater(findDoor());
  // Opening a used ticket URL again keeps the existing session.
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
  // A hidden tab opens no watch.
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

/** Prevents an unhandled rejection. The eventual consumer still gets the error. */
function forLater<T>(answer: Promise<T>): Promise<T> {
  answer.catch(() => undefined);
  return answer;
}

globalThis.skeinPreload = open();
