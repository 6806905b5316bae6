// Follows an operation on a pooled volume, which the cluster runs without the client.

import { setTimeout as sleep } from "node:timers/promises";
import type { ProtectedVolumeView } from "../../api/contract/storage/replication.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import type { RolloutContext } from "../rollout/context.ts";
import { ClientError } from "../rollout/errors.ts";
import { createProgressReporter } from "../rollout/step-reporters.ts";
import { formatStep } from "./format-operation.ts";

const pollMs = 300;
const abortTimeoutMs = 10_000;

type Operation = { readonly volume: string; readonly kind: string; readonly operation: number };

export async function fetchProtectedVolumes({
  client,
  signal,
}: RolloutContext): Promise<readonly ProtectedVolumeView[]> {
  return await client.call("listProtectedVolumes", { signal });
}

/** Prints the progress, and returns the volume after a success. Ctrl-C aborts if it still can. */
export async function followOperation(
  context: RolloutContext,
  begun: Operation,
): Promise<ProtectedVolumeView> {
  return requireSuccess(begun, await follow(context, begun));
}

/** Like {@link followOperation}, for the operation whose success leaves no pool to report it. */
export async function followUnpool(context: RolloutContext, begun: Operation): Promise<void> {
  const view = await follow(context, begun);
  if (view !== undefined) requireSuccess(begun, view);
}

function describe({ volume, kind }: Operation) {
  return { subject: `The ${kind} of ${volume}`, see: `See: skein volume inspect ${volume}` };
}

async function follow(context: RolloutContext, begun: Operation) {
  const { subject, see } = describe(begun);
  return await waitForEnd(context, begun).catch(async (error: unknown) => {
    if (context.signal.aborted)
      throw new ClientError("interrupted", `${subject} ${await abort(context, begun)}. ${see}`);
    throw new ClientError("unreachable", `${messageOf(error)}\n${subject} continues. ${see}`);
  });
}

function requireSuccess(begun: Operation, view: ProtectedVolumeView | undefined) {
  const { subject, see } = describe(begun);
  if (view?.outcome?.id !== begun.operation)
    throw new ClientError("failed", `${subject} was followed by another change. ${see}`);
  if (view.outcome.message === undefined) return view;
  throw new ClientError(
    "failed",
    `${subject} failed: ${view.outcome.message}\nIts primary is ${view.primary}. ${see}`,
  );
}

async function waitForEnd(context: RolloutContext, { volume, operation }: Operation) {
  const report = createProgressReporter(context);
  for (;;) {
    const view = (await fetchProtectedVolumes(context)).find(({ name }) => name === volume);
    if (view === undefined || view.copies.length === 0) return undefined;
    // A smaller id means that the responding node has not applied the beginning yet.
    if (view.operation?.id === operation) report(...formatStep(view));
    else if (((view.operation ?? view.outcome)?.id ?? 0) >= operation) return view;
    await sleep(pollMs, undefined, { signal: context.signal });
  }
}

/** Returns the result as a predicate. */
async function abort(
  { client }: RolloutContext,
  { volume, operation }: Operation,
): Promise<string> {
  try {
    const signal = timeoutSignal(abortTimeoutMs);
    await client.call("abortVolumeOperation", { params: { volume }, body: { operation }, signal });
    return "was aborted, and its data is unchanged";
  } catch (error) {
    return codeOf(error) === "conflict"
      ? "can no longer be aborted"
      : `may continue, because the abort failed: ${messageOf(error).replace(/\.$/, "")}`;
  }
}
