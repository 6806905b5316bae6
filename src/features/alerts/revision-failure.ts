// Describes why the tasks of a revision failed, which may be gone by now.

import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import type { AlertContext, EvaluatedService } from "./context.ts";
import { describeFailureForAlert, type FailureDescription } from "./describe-failure.ts";

export function describeRevisionFailure(
  context: AlertContext,
  { key, service }: EvaluatedService,
  revision: number,
): FailureDescription | undefined {
  const { atMs = service.createdAtMs } =
    service.revisions?.find((each) => each.revision === revision) ?? {};
  const reported = context.findPastFailure(key, { revision, atMs });
  return reported && describeOnce(context, reported, service.templates.get(revision));
}

export function describeOnce(
  { audience }: AlertContext,
  reported: TaskFailure,
  template: TaskTemplate | undefined,
  node = "its node",
): FailureDescription {
  return describeFailureForAlert(reported, { audience, template, node, isRepeated: false });
}

export function formatPastFailure(failure: FailureDescription | undefined): string {
  if (failure === undefined) return "its new tasks failed";
  if (failure.isRefused) return `the check of its files refused it: ${failure.startError}`;
  return `a new task ${failure.pastPredicate ?? failure.predicate(1)}`;
}
