// Remembers a deploy from this folder that failed before the cluster accepted it. It has left no
// release, so the `rollback` of a script's `up || rollback` would undo the last good one.

import { UserState } from "../../client/deploy/user-state.ts";
import { confirm } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";

/** Filled in as the deploy proceeds. What stays unknown matches every rollback. */
export type DeployAttempt = {
  namespace?: string | undefined;
  clusterId?: string;
  isAccepted?: true;
};

/** Long enough for the clean-up steps of a pipeline. */
const retentionMs = 3_600_000;
/** No namespace has this name. */
const unknownNamespace = "_";

/** Runs a deploy, and records whether it was accepted. A dry run records nothing. */
export async function trackDeploy(
  session: Session,
  { dryRun }: { readonly dryRun?: boolean | undefined },
  deploy: (attempt: DeployAttempt) => Promise<void>,
): Promise<void> {
  const attempt: DeployAttempt = { namespace: session.namespace };
  if (dryRun) return await deploy(attempt);
  const state = openState(session);
  try {
    await deploy(attempt);
  } catch (error) {
    const { namespace = unknownNamespace, clusterId = "", isAccepted } = attempt;
    if (!isAccepted)
      state.write(session.workingDirectory, namespace, `${session.now()} ${clusterId}`);
    throw error;
  } finally {
    if (attempt.isAccepted)
      for (const name of [attempt.namespace ?? unknownNamespace, unknownNamespace])
        state.write(session.workingDirectory, name, "");
  }
}

/**
 * Guards a rollback without `--to`.
 * @param history The command that lists the values of `--to`.
 */
export async function confirmAfterRefusedDeploy(
  session: Session,
  namespace: string,
  history: string,
): Promise<void> {
  const { client, signal, workingDirectory } = session;
  const state = openState(session);
  const clusterIds = [namespace, unknownNamespace].flatMap((name) => {
    const [atMs, clusterId = ""] = state.read(workingDirectory, name)?.split(" ") ?? [];
    return session.now() - Number(atMs) < retentionMs ? [clusterId] : [];
  });
  if (clusterIds.length === 0) return;
  const isForThisCluster =
    clusterIds.includes("") ||
    clusterIds.includes((await client.call("status", { signal })).clusterId);
  if (!isForThisCluster) return;
  const problem =
    "The last deploy from this folder failed before it changed anything, so this would undo an earlier one.";
  await confirm(session, {
    preview: `${problem}\n`,
    question: "Roll back anyway?",
    refusal: `${problem} Nothing is changed. To go back all the same, add --to with a number from: ${history}`,
  });
}

function openState({ environment }: Session): UserState {
  return new UserState(environment, "refused-deploys");
}
