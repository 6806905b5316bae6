// Syncs Kubernetes objects: all steps as one dry run, and then one by one.

import { setImmediate } from "node:timers/promises";
import { ApiError } from "../../../../api/contract/problem.ts";
import {
  composeKind,
  formatResource,
  type ResourceName,
} from "../../../../model/state/automation/source-inventory.ts";
import type { KubernetesDeps } from "../../../kubernetes/io/deps.ts";
import { openLocalTransport } from "../../../kubernetes/io/local-transport.ts";
import { withMetadata } from "../../../kubernetes/object.ts";
import type { Caller } from "../../../kubernetes/resource.ts";
import type { RenderedObjects } from "../../render/rendered.ts";
import {
  type DesiredObject,
  isInstallHook,
  listDesiredObjects,
  runOnceKinds,
  workloadKinds,
} from "../desired-objects.ts";
import type { SyncProgress } from "../sync-progress.ts";
import { ObjectWriter, type WriteScope } from "./object-writer.ts";

type ObjectSync = WriteScope & {
  readonly kubernetes: KubernetesDeps;
  readonly caller: Caller;
  readonly isDryRun: boolean;
};

type Step =
  | { readonly kind: "write" | "replace"; readonly target: DesiredObject }
  | { readonly kind: "prune"; readonly target: ResourceName };

/** Without `rendered`, as after a change to Compose, it only prunes. */
export async function syncObjects(sync: ObjectSync, rendered?: RenderedObjects): Promise<void> {
  const { progress, kubernetes, caller } = sync;
  const desired = rendered ? selectWrites(sync, rendered) : [];
  const writes = desired.map((target): Step => ({ kind: "write", target }));
  const prunes = progress
    .listPrunable()
    .filter(({ kind }) => kind !== composeKind)
    .map((target): Step => ({ kind: "prune", target }));
  if (writes.length + prunes.length === 0) return;
  // Pruning comes last, unless a successor needs the port, host name or quota of what it replaces.
  const steps = await validate(sync, [...writes, ...prunes]).catch((error: unknown) => {
    if (prunes.length === 0 || !isRefusal(error)) throw error;
    return validate(sync, [...prunes, ...writes]);
  });
  await progress.begin(desired);
  using transport = openLocalTransport(kubernetes, caller, sync);
  const writer = new ObjectWriter(transport, sync);
  await writer.ensureNamespace();
  const firstWorkload = desired.find(({ kind }) => workloadKinds.includes(kind));
  for (const step of steps) {
    // Once a pod may have read a generated password, the next leader must not generate another.
    if (step.target === firstWorkload) await progress.save();
    await runStep(step, () => execute(writer, step, progress));
  }
}

function selectWrites(
  { progress, namespace }: ObjectSync,
  rendered: RenderedObjects,
): readonly DesiredObject[] {
  const listed = listDesiredObjects(rendered, namespace);
  const desired = rendered.format === "helm" ? restoreRandomNames(listed, progress) : listed;
  progress.declare(desired);
  const { writes = [], skipped = [] } = Object.groupBy(desired, (each) =>
    progress.needsWrite(each) && !(isInstallHook(each) && progress.entryOf(each).applied)
      ? "writes"
      : "skipped",
  );
  for (const each of skipped) progress.skip(each);
  return writes;
}

/** A chart may name a Job at random. The same inputs then stand for the Job that already ran. */
function restoreRandomNames(
  desired: readonly DesiredObject[],
  progress: SyncProgress,
): readonly DesiredObject[] {
  const keys = new Set(desired.map(formatResource));
  const unmatched = new Set(
    progress.inventory.resources.filter((each) => !keys.has(formatResource(each))),
  );
  return desired.map((each) => {
    if (progress.entryOf(each).applied) return each;
    const earlier = unmatched
      .values()
      .find(
        ({ kind, applied }) => kind === each.kind && applied?.digest === each.definition.digest,
      );
    if (earlier === undefined) return each;
    unmatched.delete(earlier);
    return {
      ...each,
      name: earlier.name,
      object: withMetadata(each.object, { name: earlier.name }),
    };
  });
}

function isRefusal(error: unknown): boolean {
  return error instanceof ApiError && ["conflict", "forbidden", "invalid"].includes(error.code);
}

/** Returns the steps, with `replace` where an update does not suffice. */
async function validate(sync: ObjectSync, steps: readonly Step[]): Promise<readonly Step[]> {
  using transport = openLocalTransport(sync.kubernetes, sync.caller, { isDryRun: true });
  const writer = new ObjectWriter(transport, sync);
  await writer.ensureNamespace();
  const planned = [...steps];
  for (const [position, step] of steps.entries()) {
    await runStep(step, async () => {
      if (step.kind === "prune") await writer.delete(step.target);
      else if ((await writer.plan(step.target)).action === "replace")
        planned[position] = { ...step, kind: "replace" };
    });
  }
  return planned;
}

async function execute(
  writer: ObjectWriter,
  { kind, target }: Step,
  progress: SyncProgress,
): Promise<void> {
  const resource = formatResource(target);
  if (kind === "prune") {
    if (progress.findDrift(target) !== "extraneous") return;
    if (await writer.delete(target)) progress.completePrune(target);
    else
      progress.warn(
        `${resource} is not pruned, because it owns a claim or volume. Remove that owner reference.`,
      );
    return;
  }
  if (!progress.needsWrite(target)) return progress.skip(target);
  const { action, details, warnings } = await writer.write(target, {
    replaces: kind === "replace",
  });
  progress.complete(target);
  progress.report(target, action, details);
  for (const text of warnings) progress.warn(`${target.place}: ${resource}: ${text}`);
  // A finished job may vanish, and then only the inventory shows that it has run.
  if (runOnceKinds.includes(target.kind)) await progress.save();
}

/** Adds the place in the files to an error. */
async function runStep({ kind, target }: Step, run: () => Promise<void>): Promise<void> {
  // A dry run may never wait for IO, which would hold up the leader's heartbeats.
  await setImmediate();
  try {
    await run();
  } catch (cause) {
    if (!(cause instanceof ApiError)) throw cause;
    const place = kind === "prune" ? `Cannot prune ${formatResource(target)}` : target.place;
    throw new ApiError(cause.code, `${place}: ${cause.message}`, { cause });
  }
}
