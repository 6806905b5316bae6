import { upgradeEvent } from "../../model/reasons/legacy/events.ts";
import { parseLegacyPending } from "../../model/reasons/legacy/pending.ts";
import { decodeStoredFailure } from "../../model/reasons/legacy/state.ts";
import type {
  EventView,
  RouteName,
  RouteResponse,
  ServiceView,
  TaskView,
} from "../contract/index.ts";

type Upgrades = {
  readonly [Name in RouteName]?: (response: RouteResponse<Name>) => RouteResponse<Name>;
};

const upgrades: Upgrades = {
  getService: upgradeService,
  listServices: (services) => services.map(upgradeService),
  watchServices: (services) => services.map(upgradeService),
  listTasks: (tasks) => tasks.map(upgradeTask),
  getNode: upgradePendingList,
  listEvents: upgradeEvents,
  watchEvents: upgradeEvents,
  why: (view) => upgradeEvents(upgradePendingViews(view)),
  whatIf: upgradePendingViews,
};

/** Adds the reason codes that clients rely on to a response from a 0.1 or 0.2 daemon. */
export function upgradeResponse<Name extends RouteName>(
  name: Name,
  response: RouteResponse<Name>,
): RouteResponse<Name> {
  return upgrades[name]?.(response) ?? response;
}

function upgradeService(service: ServiceView): ServiceView {
  const { troubles, job } = service;
  return {
    ...upgradePendingList(service),
    ...(troubles && { troubles: troubles.map(withFailure) }),
    job: job && { ...job, runs: job.runs.map(withFailure) },
  };
}

/** A task's message may also be about its node, so only a recognised failure is added. */
function upgradeTask(task: TaskView): TaskView {
  const upgraded = withFailure(task);
  return upgraded.failure?.reason === "unknown" ? task : upgraded;
}

function withFailure<View extends Pick<EventView, "message" | "failure">>(view: View): View {
  const failure = view.failure ?? decodeStoredFailure(view.message);
  return { ...view, ...(failure && { failure }) };
}

function upgradePendingList<View extends Pick<ServiceView, "pending" | "pendingReasons">>(
  view: View,
): View {
  if (view.pendingReasons !== undefined || view.pending.length === 0) return view;
  return { ...view, pendingReasons: view.pending.map(parseLegacyPending) };
}

function upgradePendingViews<View extends Pick<RouteResponse<"why">, "pending">>(view: View): View {
  const pending = view.pending.map((each) =>
    each.reason === undefined ? { ...each, ...parseLegacyPending(each.message) } : each,
  );
  return { ...view, pending };
}

function upgradeEvents<View extends { readonly events: EventView[] }>(view: View): View {
  return { ...view, events: view.events.map(upgradeEvent) };
}
