// Says which published ports a change keeps from the public or opens, and how to open them.

import { formatPortSpec, type PortSpec } from "../../../model/spec/index.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { formatPublicEntry } from "../../../model/spec/network/public-ports.ts";
import { turnsClientsAway } from "../../../model/spec/network/restrictions.ts";
import { publishedByFrontends } from "../../../model/state/frontends/frontend.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../../../model/state/index.ts";
import { listOpenedPorts, type OpenedPort } from "../../../model/state/network/opened-ports.ts";
import {
  isClosed,
  type LimitedPort,
  listLimitedFrontendPorts,
  listLimitedPorts,
} from "../../../model/state/network/private-ports.ts";
import { describeObject } from "../../../model/state/objects/stored-object.ts";
import { listRulesOf } from "../../../model/state/routes/backends.ts";
import { listServicesWithChangedRoutes } from "../../../model/state/routes/changed-routes.ts";
import { type Finding, toWarnings } from "./finding.ts";
import { isVisible, type ProposedChange } from "./proposed-change.ts";

type AddedLimit = LimitedPort & { readonly admitsNobody: boolean };

/** Only the change that limits a port mentions it, which may be that of a route elsewhere. */
export function reviewPrivatePorts(change: ProposedChange): readonly Finding[] {
  const { before, after } = change;
  const keys = new Set(listServicesWithChangedRoutes(before, after));
  const notices: string[] = [];
  for (const key of keys) {
    const service = after.services.get(key);
    if (service === undefined || !isVisible(change, service.spec)) continue;
    notices.push(...describeService(change, service));
  }
  const mayAffectFrontends = keys.size > 0 || before.objects !== after.objects;
  if (mayAffectFrontends) notices.push(...describeFrontends(change));
  const opened = listOpenedPorts(before, after).filter(({ service }) =>
    isVisible(change, service.spec),
  );
  return [...opened.map((each) => reviewOpened(change, each)), ...toWarnings(notices)];
}

/** Whoever removes a route rarely means to serve everyone. Opening one is confirmed on the route. */
function reviewOpened({ after, services }: ProposedChange, opened: OpenedPort): Finding {
  const { port, route, service, frontend } = opened;
  const key = serviceKeyOf(service.spec);
  const subject = describePort(port, frontend ? describeObject(frontend) : key);
  const isConfirmed = listRulesOf(after, service).some(
    (rule) => hostRouteName(rule) === route && !turnsClientsAway(rule.options),
  );
  // The Kubernetes API keeps the ports of its objects private with a placeholder.
  if (services.has(key) && !service.spec.template.sandbox && !isConfirmed)
    return {
      kind: "error",
      code: "conflict",
      message: `${subject} is private because of ${route}, and this change would open it to everyone. Stop publishing it, or confirm by writing \`${formatPublicEntry(service.spec, port)}\`.`,
    };
  return { kind: "warning", message: `${subject} is no longer private, and answers everyone.` };
}

function describePort({ published, target, protocol }: PortSpec, owner: string): string {
  return `Port ${published ?? target}/${protocol} of ${owner}`;
}

function describeService(change: ProposedChange, service: Service): readonly string[] {
  const { before, after } = change;
  const { spec } = service;
  const key = serviceKeyOf(spec);
  const old = before.services.get(key);
  const added = listAdded(
    change,
    old ? listLimitedPorts(before, old) : [],
    listLimitedPorts(after, service),
  );
  // The Compose compiler reports a service whose own file makes its networks internal.
  if (spec.network?.attachments?.every(({ isInternal }) => isInternal)) return [];
  return added.map((each) => {
    const { port, limit } = each;
    const remedy =
      limit.kind === "internal"
        ? "To publish it, add a network that is not internal."
        : `To open it to everyone, write \`${formatPublicEntry(spec, port)}\`.`;
    return `${describeLimit(each, key)} ${remedy}`;
  });
}

function describeFrontends(change: ProposedChange): readonly string[] {
  const listPublishers = (state: ClusterState) =>
    new Map(publishedByFrontends(state).map(({ key, frontend }) => [key, frontend]));
  const earlier = listPublishers(change.before);
  return [...listPublishers(change.after)].flatMap(([key, frontend]) => {
    if (!isVisible(change, frontend)) return [];
    const old = earlier.get(key);
    const added = listAdded(
      change,
      old ? listLimitedFrontendPorts(change.before, old) : [],
      listLimitedFrontendPorts(change.after, frontend),
    );
    return added.map(
      (each) =>
        `${describeLimit(each, describeObject(frontend))} To open it to everyone, add the annotation \`skein.internal/public: "true"\`.`,
    );
  });
}

function listAdded(
  { observations }: ProposedChange,
  before: readonly LimitedPort[],
  after: readonly LimitedPort[],
): readonly AddedLimit[] {
  const judge = (limited: LimitedPort) => ({
    ...limited,
    admitsNobody: isClosed(limited, observations.reports.values()),
  });
  const identify = ({ port, admitsNobody }: AddedLimit) =>
    `${formatPortSpec(port)} ${admitsNobody}`;
  const known = new Set(before.map(judge).map(identify));
  return after.map(judge).filter((limited) => !known.has(identify(limited)));
}

function describeLimit({ port, limit, admitsNobody }: AddedLimit, owner: string): string {
  const subject = describePort(port, owner);
  if (limit.kind === "internal")
    return `${subject} is closed, because all networks of the service are internal.`;
  if (limit.kind === "route" && admitsNobody)
    return `${subject} is closed, because it bypasses the restrictions of ${limit.route}, which needs no published port.`;
  const reason =
    limit.kind === "database"
      ? `leads to ${limit.database}`
      : `bypasses the restrictions of ${limit.route}`;
  return `${subject} answers only this cluster and private networks, because it ${reason}.`;
}
