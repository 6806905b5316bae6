// Marks a revision as failed once its sync is fenced. Helm refuses to touch a pending release, and
// no sync may follow: the source may be suspended or removed, or its repository unreachable.

import { ObjectClient } from "../../../../features/kubernetes/client/object-client.ts";
import type { KubernetesDeps } from "../../../../features/kubernetes/io/deps.ts";
import { openLocalTransport } from "../../../../features/kubernetes/io/local-transport.ts";
import { type Abortable, startController } from "../../../../lib/index.ts";
import { formatAuthor } from "../../../../model/state/authority.ts";
import type { Revision } from "../revisions.ts";
import { ReleaseStore } from "./release-store.ts";

export function startRevisionCleanup(
  deps: KubernetesDeps,
  listAbandoned: () => readonly Revision[],
): AsyncDisposable {
  const { state, clock, logger } = deps;

  async function reconcile({ signal }: Abortable): Promise<void> {
    const caller = { author: formatAuthor(undefined), grant: { role: "admin" }, signal } as const;
    using transport = openLocalTransport(deps, caller, { isDryRun: false });
    const store = new ReleaseStore(new ObjectClient(transport, signal));
    const errors: unknown[] = [];
    for (const revision of listAbandoned())
      await fail(store, revision).catch((error: unknown) => errors.push(error));
    if (errors.length > 0) throw errors[0];
  }

  async function fail(store: ReleaseStore, revision: Revision): Promise<void> {
    const secret = await store.readSecret(revision);
    // A new sync may have resumed it meanwhile.
    if (listAbandoned().some(({ version }) => version === revision.version))
      await store.markInterrupted(revision, secret);
  }

  return startController({
    watch: [state],
    reconcile,
    retryMaxMs: 60_000,
    failureMessage: "cannot mark an interrupted Helm release as failed",
    clock,
    logger,
  });
}
