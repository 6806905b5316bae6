import type { ReadableCell } from "../../lib/index.ts";
import type { KeyReport } from "../../model/state/keys/keyring.ts";
import type { Trust } from "../context.ts";

/** Tells the leader how far this node is in a key rotation. Undefined before the first. */
export function reportKeys({
  rootsRevision,
  clusterKeys,
}: Pick<Trust, "rootsRevision" | "clusterKeys">): ReadableCell<KeyReport | undefined> {
  return {
    get: () => {
      const version = rootsRevision.get();
      const held = clusterKeys.get().map(({ generation }) => generation);
      const knowsRotation = version > 0 || held.some((generation) => generation > 0);
      return knowsRotation ? { version, held } : undefined;
    },
    subscribe: (listener) => {
      const subscriptions = new DisposableStack();
      subscriptions.defer(rootsRevision.subscribe(listener));
      subscriptions.defer(clusterKeys.subscribe(listener));
      return () => subscriptions.dispose();
    },
  };
}
