// Says which published ports a change keeps from the public or opens, and how to open them.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { formatPortSpec, type PortSpec } from "../../../model/spec/index.ts";
import { formatPublicEntry } from "../../../model/spec/network/public-ports.ts";
import { publishedByFrontends } from "../../../model/state/frontends/frontend.ts";
import { type ExposedPort, exposureOf } from "../../../model/state/network/exposure.ts";
import { isClosed, type PortLimit } from "../../../model/state/network/private-ports.ts";
import { listServicesWithChangedRoutes } from "../../../model/state/routes/changed-routes.ts";
import { checkRemovedRoutes } from "./check-removed-routes.ts";
import { type Finding, toWarnings } from "./finding.ts";
import { isVisible, type ProposedChange } from "./proposed-change.ts";

/** Only the change that limits a port mentions it, which may be that of a route elsewhere. */
export function reviewPrivatePorts(change: ProposedChange): readonly Finding[] {
  const { before, after } = change;
  const keys = new Set(listServicesWithChangedRoutes(before, after));
  if (keys.size > 0 || before.objects !== after.objects)
    for (const { key } of publishedByFrontends(after)) keys.add(key);
  const notices = [...keys]
    .filter((key) => isVisible(change, splitServiceKey(key)))
    .flatMap((key) => describeChangedPorts(change, key));
  return [...checkRemovedRoutes(change), ...toWarnings(notices)];
}

function describeChangedPorts(change: ProposedChange, key: ServiceKey): readonly string[] {
  const { before, after, observations } = change;
  const spec = after.services.get(key)?.spec;
  // The Compose compiler reports a service whose own file makes its networks internal.
  if (spec?.network?.attachments?.every(({ isInternal }) => isInternal)) return [];
  const admitsNobody = (exposed: ExposedPort) => isClosed(exposed, observations.reports.values());
  const earlier = new Map(
    exposureOf(before, key).ports.map((exposed) => [formatPortSpec(exposed.port), exposed]),
  );
  const { name, ports } = exposureOf(after, key);
  const notices: string[] = [];
  for (const exposed of ports) {
    const { port, limit, namesClients } = exposed;
    const old = earlier.get(formatPortSpec(port));
    const subject = describePort(port, name);
    if (limit === undefined) {
      if (old?.limit !== undefined && old.limit.kind !== "internal" && !namesClients)
        notices.push(`${subject} is no longer private, and answers everyone.`);
      continue;
    }
    if (old?.limit !== undefined && admitsNobody(old) === admitsNobody(exposed)) continue;
    const setting = spec
      ? `write \`${formatPublicEntry(spec, port)}\``
      : 'add the annotation `skein.internal/public: "true"`';
    const remedy =
      limit.kind === "internal"
        ? "To publish it, add a network that is not internal."
        : `To open it to everyone, ${setting}.`;
    notices.push(`${subject} ${describeLimit(limit, admitsNobody(exposed))}. ${remedy}`);
  }
  return notices;
}

function describePort({ published, target, protocol }: PortSpec, owner: string): string {
  return `Port ${published ?? target}/${protocol} of ${owner}`;
}

function describeLimit(limit: PortLimit, admitsNobody: boolean): string {
  if (limit.kind === "internal")
    return "is closed, because all networks of the service are internal";
  if (limit.kind === "route" && limit.isFormer)
    return `stays ${admitsNobody ? "closed" : "private"} until its next deploy, as it was when the restricted route ${limit.route} led there`;
  if (limit.kind === "route" && admitsNobody)
    return `is closed, because it bypasses the restrictions of ${limit.route}, which needs no published port`;
  const reason =
    limit.kind === "database"
      ? `leads to ${limit.database}`
      : `bypasses the restrictions of ${limit.route}`;
  return `answers only this cluster and private networks, because it ${reason}`;
}
