// Says which published ports a change keeps from the public or opens, and how to open them.

import { formatPortSpec, type PortSpec } from "../../../model/spec/index.ts";
import { formatPublicEntry, namesAddress } from "../../../model/spec/network/public-ports.ts";
import {
  allowedSourcesOf,
  findFrontend,
  listPublishedPorts,
  publishedByFrontends,
} from "../../../model/state/frontends/frontend.ts";
import { type Service, serviceKeyOf } from "../../../model/state/index.ts";
import {
  isClosed,
  type LimitedPort,
  listLimitedFrontendPorts,
  listLimitedPorts,
  listOwnPorts,
} from "../../../model/state/network/private-ports.ts";
import { describeObject } from "../../../model/state/objects/stored-object.ts";
import { listServicesWithChangedRoutes } from "../../../model/state/routes/changed-routes.ts";
import { checkRemovedRoutes } from "./check-removed-routes.ts";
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
  return [...checkRemovedRoutes(change), ...toWarnings(notices)];
}

function describePort({ published, target, protocol }: PortSpec, owner: string): string {
  return `Port ${published ?? target}/${protocol} of ${owner}`;
}

function describeService(change: ProposedChange, service: Service): readonly string[] {
  const { before, after } = change;
  const { spec } = service;
  const key = serviceKeyOf(spec);
  // The Compose compiler reports a service whose own file makes its networks internal.
  if (spec.network?.attachments?.every(({ isInternal }) => isInternal)) return [];
  const old = before.services.get(key);
  return describeOwner(change, {
    name: key,
    before: old ? listLimitedPorts(before, old) : [],
    after: listLimitedPorts(after, service),
    unmarked: listOwnPorts(spec).filter((each) => !namesAddress(spec, each)),
    describeRemedy: ({ port, limit }) =>
      limit.kind === "internal"
        ? "To publish it, add a network that is not internal."
        : `To open it to everyone, write \`${formatPublicEntry(spec, port)}\`.`,
  });
}

function describeFrontends(change: ProposedChange): readonly string[] {
  const { before, after } = change;
  const publishers = new Map(
    publishedByFrontends(after).map(({ key, frontend }) => [key, frontend]),
  );
  return [...publishers].flatMap(([key, frontend]) => {
    if (!isVisible(change, frontend)) return [];
    const old = findFrontend(before, key);
    const isMarked = frontend.record.isPublic || allowedSourcesOf(after, frontend) !== undefined;
    return describeOwner(change, {
      name: describeObject(frontend),
      before: old ? listLimitedFrontendPorts(before, old) : [],
      after: listLimitedFrontendPorts(after, frontend),
      unmarked: isMarked ? [] : listPublishedPorts(frontend.record),
      describeRemedy: () =>
        'To open it to everyone, add the annotation `skein.internal/public: "true"`.',
    });
  });
}

/** A service or frontend that publishes ports. */
type Owner = {
  readonly name: string;
  readonly before: readonly LimitedPort[];
  readonly after: readonly LimitedPort[];
  /** The ports that do not say who their clients are. */
  readonly unmarked: readonly PortSpec[];
  describeRemedy(limited: LimitedPort): string;
};

function describeOwner({ observations }: ProposedChange, owner: Owner): readonly string[] {
  const { name, before, after, unmarked } = owner;
  const judge = (limited: LimitedPort) => ({
    ...limited,
    admitsNobody: isClosed(limited, observations.reports.values()),
  });
  const identify = ({ port, admitsNobody }: AddedLimit) =>
    `${formatPortSpec(port)} ${admitsNobody}`;
  const known = new Set(before.map(judge).map(identify));
  const added = after.map(judge).filter((limited) => !known.has(identify(limited)));
  const toSet = (list: readonly LimitedPort[]) =>
    new Set(list.map(({ port }) => formatPortSpec(port)));
  const lifted = toSet(before.filter(({ limit }) => limit.kind !== "internal")).difference(
    toSet(after),
  );
  return [
    ...unmarked
      .filter((port) => lifted.has(formatPortSpec(port)))
      .map((port) => `${describePort(port, name)} is no longer private, and answers everyone.`),
    ...added.map((each) => `${describeLimit(each, name)} ${owner.describeRemedy(each)}`),
  ];
}

function describeLimit({ port, limit, admitsNobody }: AddedLimit, owner: string): string {
  const subject = describePort(port, owner);
  if (limit.kind === "internal")
    return `${subject} is closed, because all networks of the service are internal.`;
  if (limit.kind === "route" && limit.isFormer)
    return `${subject} stays ${admitsNobody ? "closed" : "private"}, as it was when the restricted route ${limit.route} led there.`;
  if (limit.kind === "route" && admitsNobody)
    return `${subject} is closed, because it bypasses the restrictions of ${limit.route}, which needs no published port.`;
  const reason =
    limit.kind === "database"
      ? `leads to ${limit.database}`
      : `bypasses the restrictions of ${limit.route}`;
  return `${subject} answers only this cluster and private networks, because it ${reason}.`;
}
