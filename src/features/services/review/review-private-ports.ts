// Says which published ports a change keeps from the public, and how to open them.

import { diffMaps } from "../../../lib/persistent-map.ts";
import { formatPortSpec } from "../../../model/spec/index.ts";
import { formatPublicEntry } from "../../../model/spec/network/public-ports.ts";
import { publishedByFrontends } from "../../../model/state/frontends/frontend.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../../../model/state/index.ts";
import {
  isClosed,
  type LimitedPort,
  listLimitedFrontendPorts,
  listLimitedPorts,
} from "../../../model/state/network/private-ports.ts";
import { describeObject } from "../../../model/state/objects/stored-object.ts";
import { listServicesWithChangedRoutes } from "../../../model/state/routes/changed-routes.ts";
import { type Finding, toWarnings } from "./finding.ts";
import { isVisible, type ProposedChange } from "./proposed-change.ts";

type AddedLimit = LimitedPort & { readonly admitsNobody: boolean };

/** Only the change that limits a port mentions it, which may be that of a route elsewhere. */
export function reviewPrivatePorts(change: ProposedChange): readonly Finding[] {
  const { before, after } = change;
  const keys = new Set([
    ...diffMaps(before.services, after.services).map(({ key }) => key),
    ...listServicesWithChangedRoutes(before, after),
  ]);
  const notices: string[] = [];
  for (const key of keys) {
    const service = after.services.get(key);
    if (service === undefined || !isVisible(change, service.spec)) continue;
    notices.push(...describeService(change, service));
  }
  const mayAffectFrontends = keys.size > 0 || before.objects !== after.objects;
  return toWarnings(mayAffectFrontends ? [...notices, ...describeFrontends(change)] : notices);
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
  const subject = `Port ${port.published ?? port.target}/${port.protocol} of ${owner}`;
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
