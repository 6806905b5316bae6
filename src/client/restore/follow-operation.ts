// Follows an operation on a pooled volume, which the cluster runs without the client.

import { setTimeout as sleep } from "node:timers/promises";
import type { ProtectedVolumeView } from "../../../../api/contract/storage/replication.ts";
import { codeOf, messageOf } from "../../../../lib/index.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import { createProgressReporter } from "../../../output/progress.ts";
import { CliError } from "../../../session/cli-error.ts";
import type { Session } from "../../../session/session.ts";
import { fetchProtectedVolumes } from "./find-protected.ts";
import { formatStep } from "./format-protection.ts";

const pollMs = 300;
const abortTimeoutMs = 10_000;

type Operation = { readonly volume: string; readonly kind: string; readonly operation: number };

/** Prints the progress, and returns the volume after a success. Ctrl-C aborts if it still can. */
export async function followOperation(
  session: Session,
  begun: Operation,
): Promise<ProtectedVolumeView> {
  return requireSuccess(begun, await follow(session, begun));
}

/** Like {@link followOperation}, for the operation whose success leaves no pool to report it. */
export async function followUnpool(session: Session, begun: Operation): Promise<void> {
  const view = await follow(session, begun);
  if (view !== undefined) requireSuccess(begun, view);
}

function describe({ volume, kind }: Operation) {
  return { subject: `The ${kind} of ${volume}`, see: `See: skein volume inspect ${volume}` };
}

async function follow(session: Session, begun: Operation) {
  const { subject, see } = describe(begun);
  return await waitForEnd(session, begun).catch(async (error: unknown) => {
    if (session.signal.aborted)
      throw new CliError("interrupted", `${subject} ${await abort(session, begun)}. ${see}`);
    throw new CliError("unreachable", `${messageOf(error)}\n${subject} continues. ${see}`);
  });
}

function requireSuccess(begun: Operation, view: ProtectedVolumeView | undefined) {
  const { subject, see } = describe(begun);
  if (view?.outcome?.id !== begun.operation)
    throw new CliError("failed", `${subject} was followed by another change. ${see}`);
  if (view.outcome.message === undefined) return view;
  throw new CliError(
    "failed",
    `${subject} failed: ${view.outcome.message}\nIts primary is ${view.primary}. ${see}`,
  );
}

async function waitForEnd(session: Session, { volume, operation }: Operation) {
  const report = createProgressReporter(session);
  for (;;) {
    const view = (await fetchProtectedVolumes(session)).find(({ name }) => name === volume);
    if (view === undefined || view.copies.length === 0) return undefined;
    // A smaller id means that the responding node has not applied the beginning yet.
    if (view.operation?.id === operation) report(...formatStep(view));
    else if (((view.operation ?? view.outcome)?.id ?? 0) >= operation) return view;
    await sleep(pollMs, undefined, { signal: session.signal });
  }
}

/** Returns the result as a predicate. */
async function abort({ client }: Session, { volume, operation }: Operation): Promise<string> {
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
