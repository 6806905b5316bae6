import { type Audience, redactFailure, redactPending } from "../../model/reasons/redact.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { PendingView, ServiceView } from "../contract/index.ts";

/** Building blocks for the `redact` of a route's permission. */

type WithFailure = { readonly message: string; readonly failure?: TaskFailure | undefined };

/**
 * Redacts a task, a run or a service problem. These have `failure` unless their message is known to
 * quote nothing.
 */
export function redactMessage<View extends WithFailure>(view: View, audience: Audience): View {
  if (view.failure === undefined) return view;
  const failure = redactFailure(view.failure, audience);
  return { ...view, message: failure.message, failure };
}

type WithStop = { readonly stopReason: string; readonly stopFailure?: TaskFailure | undefined };

/** Redacts a task's stop reason. It has `stopFailure` unless it quotes nothing. */
export function redactStop<View extends WithStop>(view: View, audience: Audience): View {
  if (view.stopFailure === undefined) return view;
  const stopFailure = redactFailure(view.stopFailure, audience);
  return { ...view, stopReason: `Failed: ${stopFailure.message}`, stopFailure };
}

export function redactPendingList<View extends Pick<ServiceView, "pending" | "pendingReasons">>(
  view: View,
): View {
  const pendingReasons = view.pendingReasons?.map(redactPending);
  const pending = pendingReasons?.map(({ message }) => message) ?? [];
  return { ...view, pending, ...(pendingReasons && { pendingReasons }) };
}

export function redactPendingView(view: PendingView): PendingView {
  const { reason = "unknown", message, details = {} } = view;
  return { ...view, ...redactPending({ reason, message, details }) };
}

export function redactService(view: ServiceView, audience: Audience): ServiceView {
  const { troubles: problems, job } = view;
  return {
    ...redactPendingList(view),
    ...(problems && { troubles: problems.map((each) => redactMessage(each, audience)) }),
    job: job && { ...job, runs: job.runs.map((run) => redactMessage(run, audience)) },
  };
}

/** Lifts a view's redaction to a list of views. */
export function redactEach<View>(redact: (view: View, audience: Audience) => View) {
  return (views: readonly View[], audience: Audience) =>
    views.map((view) => redact(view, audience));
}

/** For a response that quotes no task, or that its handler builds for `request.audience`. */
export function keepMessages<View>(view: View): View {
  return view;
}
