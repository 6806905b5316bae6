import { askerOf, type CommandLog, tokenIdOf, upgradeNeeded } from "../../model/state/index.ts";
import type { NodeContext, Submit } from "../context.ts";

/** The way of all commands into the log: what some member could not read stays out of it. */
export function submitter(
  options: Pick<NodeContext, "self" | "observations" | "store"> & {
    readonly log: CommandLog;
    /** The wall clock, for those who read the history. */
    readonly now: () => number;
    /** By which tokens end, wall clock, ms. */
    readonly tokenNow: (tokenId: string) => number;
  },
): Submit {
  const { self, store, log, observations, now, tokenNow } = options;
  return async (command, { author = "", from, queuedAtMs, ...wanted }) => {
    const facts = { state: store.state.get(), observations: observations.get() };
    const message = upgradeNeeded(command, facts);
    if (message !== undefined) return { kind: "rejected", code: "conflict", message };
    const tokenId = tokenIdOf(author);
    const authority = tokenId === undefined ? undefined : { tokenId, nowMs: tokenNow(tokenId) };
    const asked = { self, author, from, queuedAtMs };
    const asker = author === "" ? undefined : askerOf(facts.state, asked);
    return await store.submit(log, command, { ...wanted, atMs: now(), authority, asker });
  };
}
