// Detects routes and Kubernetes Services that lead to nothing that would answer.

import { diagnoseAuthenticator } from "../../api/views/authenticator-status.ts";
import {
  type BackendStatus,
  diagnoseFrontend,
  diagnoseRouteBackend,
  diagnoseServicePort,
  forwardsRequests,
} from "../../api/views/backend-status.ts";
import type { ServiceKey } from "../../lib/index.ts";
import { anyHost } from "../../model/spec/network/ingress-patterns.ts";
import { listPublishedPorts } from "../../model/state/frontends/frontend.ts";
import { compareText, tasksOf } from "../../model/state/index.ts";
import {
  describeObject,
  type ObjectName,
  recordsOf,
} from "../../model/state/objects/stored-object.ts";
import { isQuorumLost } from "../../model/state/observations.ts";
import { activeRules, backendKeyOf, type HostRule } from "../../model/state/routes/active-rules.ts";
import { attachRoute, hasGateway } from "../../model/state/routes/attachment.ts";
import { isShuttingDown } from "../../model/state/scheduling/shutdown.ts";
import { describeAction, whyAction } from "./actions.ts";
import { type AlertCandidate, type OpenAlert, objectSubject, serviceSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";
import { formatShortList, toSentence } from "./grammar.ts";
import { findRecord } from "./records.ts";
import { isViewSettled } from "./reporting.ts";

const delaysMs = {
  /** The objects of one deploy arrive in any order. */
  misconfigured: 30_000,
  /** Longer than a failover, or the move of a volume. */
  down: 60_000,
  /** Longer than `start_slow` takes, which names the cause. */
  starting: 330_000,
};

/** One way in which clients reach a backend. */
type Entrance = {
  /** The object to correct. */
  readonly subject: ReturnType<typeof serviceSubject>;
  readonly manifest?: ObjectName;
  readonly status: BackendStatus;
  readonly rule?: HostRule;
  /** The backend still serves, or nothing shows that it has clients. */
  readonly isWarning?: boolean;
};

/** @param broken the objects with an alert of their own, which explains why nothing is ready */
export function detectBackendAlerts(
  context: AlertContext,
  broken: ReadonlySet<string>,
): readonly AlertCandidate[] {
  const failing = listEntrances(context).filter(({ status }) => "cause" in status);
  const bySubject = Map.groupBy(failing, ({ subject }) => subject.id);
  return [...bySubject.values()].flatMap((entrances) => {
    const [first] = entrances;
    if (first === undefined || !("cause" in first.status)) return [];
    const { subject, manifest, status, isWarning } = first;
    const isExplained =
      status.services.some((key) => broken.has(`service/${key}`)) ||
      (status.kind !== "misconfigured" &&
        (isQuorumLost(context) || status.services.some((key) => isPausedByShutdown(context, key))));
    if (isExplained && !findRecord(context.state, subject)) return [];
    const urls = new Set(entrances.flatMap(({ rule }) => (rule ? formatRule(rule) : [])));
    const effect = urls.size === 0 ? "" : `requests to ${formatShortList([...urls])} fail: `;
    return {
      ...subject,
      severity: isWarning ? "warning" : "broken",
      tasks: 0,
      sinceMs: undefined,
      delayMs: delaysMs[status.kind],
      cause: toSentence(effect + status.cause),
      remedy: toSentence(status.remedy),
      actions: [
        ...status.services.slice(0, 1).map(whyAction),
        ...(manifest ? [describeAction(manifest)] : []),
      ],
    };
  });
}

function isPausedByShutdown({ state }: AlertContext, key: ServiceKey): boolean {
  const tasks = tasksOf(state, key);
  const desired = tasks.filter((task) => task.desired === "running");
  const latest = desired.length > 0 ? desired : tasks;
  return latest.some(({ nodeId }) => isShuttingDown(state.nodes.get(nodeId)));
}

/** A daemon that has just restarted does not know yet on which ports its tasks listen. */
export function isBackendKnown(context: AlertContext, alert: OpenAlert): boolean {
  const isUnknown = listEntrances(context).some(
    ({ subject, status }) => subject.object === alert.object && status.kind === "unknown",
  );
  return !isUnknown || isViewSettled(context, alert);
}

const cache = new WeakMap<AlertContext, readonly Entrance[]>();

/** Routes come first, in the same order on every node. */
function listEntrances(context: AlertContext): readonly Entrance[] {
  return cache.getOrInsertComputed(context, () => [
    ...listComposeRoutes(context),
    ...listObjectRoutes(context),
    ...listDetachedRoutes(context),
    ...listFrontends(context),
  ]);
}

function* listComposeRoutes(context: AlertContext): Iterable<Entrance> {
  for (const [key, service] of context.state.services) {
    for (const rule of service.spec.ingress) {
      if (!forwardsRequests(rule.options)) continue;
      const status = diagnoseServicePort(context, service, rule);
      const subject = serviceSubject(key, "no_backend");
      yield { subject, status, rule };
      const authenticator = diagnoseAuthenticator(context, key, rule);
      if (authenticator && status.kind !== "idle") yield { subject, status: authenticator, rule };
    }
  }
}

function* listObjectRoutes(context: AlertContext): Iterable<Entrance> {
  const rules = [...activeRules(context.state)].sort(([a], [b]) => compareText(a, b));
  for (const [, rule] of rules) {
    for (const { backend, options } of rule.targets) {
      if (backend === undefined || !forwardsRequests(options)) continue;
      const { status, culprit } = diagnoseRouteBackend(context, rule.object, backend);
      yield { subject: objectSubject(culprit, "no_backend"), manifest: culprit, status, rule };
      const key = backendKeyOf(rule, { backend });
      const authenticator = diagnoseAuthenticator(context, key, { host: rule.host, options });
      if (authenticator === undefined || status.kind === "idle") continue;
      const subject = objectSubject(rule.object, "no_backend");
      yield { subject, manifest: rule.object, status: authenticator, rule };
    }
  }
}

function* listDetachedRoutes({ state }: AlertContext): Iterable<Entrance> {
  for (const route of recordsOf(state, "route").values()) {
    const { parents = [] } = route.record;
    const attached = parents.filter((parent) => !attachRoute(state, route, parent).refusal);
    if (parents.length === 0 || attached.some((parent) => hasGateway(state, parent))) continue;
    const missing = parents.find((parent) => !hasGateway(state, parent));
    const isServed = attached.length > 0;
    let cause = `no listener of its Gateway accepts the ${describeObject(route)}`;
    let remedy = "correct its parentRefs or hostnames, or the listeners of the Gateway";
    if (missing !== undefined) {
      const effect = isServed ? "is served over plain HTTP until its next change" : "is not served";
      cause = `the Gateway ${missing.namespace}/${missing.name} does not exist, so the ${describeObject(route)} ${effect}`;
      remedy = "create that Gateway, or correct the route's parentRefs";
    }
    const status = { kind: "misconfigured", cause, remedy, services: [] } as const;
    const subject = objectSubject(route, "no_backend");
    yield { subject, manifest: route, status, isWarning: isServed };
  }
}

function* listFrontends(context: AlertContext): Iterable<Entrance> {
  for (const frontend of recordsOf(context.state, "frontend").values()) {
    yield {
      subject: objectSubject(frontend, "no_backend"),
      manifest: frontend,
      status: diagnoseFrontend(context, frontend),
      isWarning: listPublishedPorts(frontend.record).length === 0,
    };
  }
}

function formatRule({ host, path }: HostRule): string {
  if (host === anyHost) return path;
  return path === "/" ? host : host + path;
}
