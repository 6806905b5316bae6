import { messageOf } from "../../../lib/index.ts";
import { fetchWithKey } from "./fetch-transport.ts";
import type { PrefetchedRequest, Preload } from "./preload.ts";
import { fetchAuthMethod, signInWithTicket, storedKey } from "./session.ts";

/**
 * The inline bootstrap script. It signs in and prefetches the first screen's data, two round trips,
 * while the browser downloads and compiles the main bundle.
 */

async function bootstrap(): Promise<Preload> {
  const signingIn = signInWithTicket().then(
    (key) => ({ key, refusal: "" }),
    (error: unknown) => ({ key: undefined, refusal: messageOf(error) }),
  );
  const authMethod = markHandled(fetchAuthMethod());
  // Opening a used ticket URL again keeps the existing session.
  const before = storedKey();
  const { key = before, refusal } = await signingIn;
  return {
    key,
    signInError: refusal,
    authMethod,
    prefetched: key === undefined ? new Map() : prefetch(key),
  };
}

function prefetch(key: string): Map<string, PrefetchedRequest> {
  const prefetched = new Map<string, PrefetchedRequest>();
  const start = (path: string) => {
    const controller = new AbortController();
    const response = markHandled(
      fetchWithKey(key, { method: "GET", path, signal: controller.signal }),
    );
    prefetched.set(path, { response, controller });
  };
  // A hidden tab opens no watch.
  const watch = "/v1/watch";
  if (!document.hidden) start(watch);
  const cancelWatch = () => {
    prefetched.get(watch)?.controller.abort();
    prefetched.delete(watch);
  };
  document.addEventListener("visibilitychange", cancelWatch, { once: true });
  start("/v1/whoami");
  return prefetched;
}

/** Prevents an unhandled rejection. The eventual consumer still gets the error. */
function markHandled<T>(response: Promise<T>): Promise<T> {
  response.catch(() => undefined);
  return response;
}

globalThis.skeinPreload = bootstrap();
