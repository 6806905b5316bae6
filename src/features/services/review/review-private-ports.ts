// Says which published ports a change keeps from the public, and how to open them.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { formatPortSpec } from "../../../model/spec/index.ts";
import { describePort } from "../../../model/spec/network/port-claims.ts";
import { formatPublicEntry } from "../../../model/spec/network/public-ports.ts";
import {
  type ExposedPort,
  exposureOf,
  listChangedOwners,
} from "../../../model/state/network/exposure.ts";
import { isClosed, type PortLimit } from "../../../model/state/network/private-ports.ts";
import { checkRemovedRoutes } from "./check-removed-routes.ts";
import { type Finding, toWarnings } from "./finding.ts";
import { isVisible, type ProposedChange } from "./proposed-change.ts";

/** Only the change that limits a port mentions it, which may be that of a route elsewhere. */
export function reviewPrivatePorts(change: ProposedChange): readonly Finding[] {
  const notices = listChangedOwners(change.before, change.after)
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
    const { port, limit } = exposed;
    const old = earlier.get(formatPortSpec(port));
    const subject = describePort(port, name);
    if (limit === undefined) continue;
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
