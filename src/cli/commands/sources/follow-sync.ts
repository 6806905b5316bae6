// Waits for the sync of a source, then for the rollouts of its services, and then for pruning.

import { setTimeout as sleep } from "node:timers/promises";
import type { SourceView } from "../../../api/contract/workloads/sources.ts";
import { awaitAccepted } from "../../../client/rollout/await-accepted.ts";
import { QuorumWatch } from "../../../client/rollout/quorum-watch.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { type Session, show } from "../../session/session.ts";
import { withWaitTimeout } from "../../session/wait-timeout.ts";
import { formatCommit } from "./inspect.ts";

export type WaitFlags = { readonly detach?: boolean; readonly waitTimeout?: string };

const pollMs = 250;

export async function followSync(
  session: Session,
  { detach, waitTimeout = "0s" }: WaitFlags,
  request: () => Promise<SourceView>,
): Promise<void> {
  const timeoutMs = parseDurationFlag("--wait-timeout", waitTimeout);
  const before = await request();
  const { phase } = before;
  const name = before.name;
  if (detach || phase === "suspended")
    return show(session, before, () => `The source ${name} is ${phase}.\n`);
  await withWaitTimeout(session, timeoutMs, async (limited) => {
    const after = await awaitAccepted(limited.signal, () => waitForSync(limited, before));
    const changes = listChanges(before, after);
    for (const { message } of after.warnings) session.note(`warning: ${message}\n`);
    const lines = [
      `synced ${formatCommit(after.synced)}`,
      ...(changes.length > 0 ? changes : ["no changes"]),
    ];
    show(session, after, () => `${lines.join("\n")}\n`);
    for (const [namespace, names] of groupServices(after))
      await followRollout(limited, names, {
        namespace,
        isUpdate: changes.length > 0,
        joinsReleases: changes.length > 0,
      });
    const pruned = await waitForSync(limited, after, isPruning);
    for (const change of listChanges(after, pruned))
      session.note(`${change}
`);
  });
}

function listChanges(before: SourceView, after: SourceView): readonly string[] {
  const seen = new Set(before.history.map(({ at }) => at));
  return after.history.toReversed().flatMap(({ at, changes }) => (seen.has(at) ? [] : changes));
}

function groupServices({ namespace, services, otherServices = [] }: SourceView) {
  const groups = new Map<string, Set<string>>();
  for (const service of [...services.map((name) => ({ namespace, name })), ...otherServices])
    groups.getOrInsert(service.namespace, new Set()).add(service.name);
  return groups;
}

/** Whether a prune is to come without the help of a user. */
function isPruning({ phase, rollout, pruning = [] }: SourceView): boolean {
  if (!["synced", "drifted"].includes(phase)) return false;
  if (rollout.incomplete.some(({ reason }) => reason !== "InProgress")) return false;
  return pruning.some(({ state }) => !["protected", "referenced", "awaits_repair"].includes(state));
}

async function waitForSync(
  session: Session,
  initial: SourceView,
  isBusy?: (source: SourceView) => boolean,
): Promise<SourceView> {
  const { client, signal } = session;
  const quorum = new QuorumWatch(session);
  const name = initial.name;
  let source = initial;
  let announced: string | undefined;
  while (source.phase === "syncing" || isBusy?.(source)) {
    const { awaitedMigration } = source;
    if (awaitedMigration !== undefined && awaitedMigration !== announced)
      session.note(`waiting for the migration ${awaitedMigration} to end\n`);
    announced = awaitedMigration ?? announced;
    await quorum.check();
    await sleep(pollMs, undefined, { signal });
    source = await client.call("getSource", { params: { namespace: name }, signal });
  }
  if (source.phase === "suspended")
    throw new CliError(
      "conflict",
      `The source ${name} was suspended during the sync. To continue: skein source resume ${name}`,
    );
  if (source.error)
    throw new CliError(
      "failed",
      `The sync of ${name} failed. ${source.error.message}\nThe source still follows the repository. See: skein source status ${name}`,
    );
  return source;
}
