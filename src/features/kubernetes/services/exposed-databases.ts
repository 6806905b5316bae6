// Warns about a Service that publishes a database to everyone without saying that this is meant.

import type { IService } from "kubernetes-models/v1/Service";
import { findDatabaseName } from "../../../model/spec/network/database-ports.ts";
import type { FrontendRecord } from "../../../model/state/frontends/frontend-record.ts";
import type { Findings } from "../findings.ts";
import { isConfirmedPublic, publicAnnotation } from "../routes/public-annotation.ts";

export function reportExposedDatabases(
  findings: Findings,
  service: IService,
  record: FrontendRecord,
): void {
  const isRestricted =
    record.allow !== undefined || record.classes?.some((use) => use.isRestricted);
  if (isRestricted || isConfirmedPublic(service)) return;
  for (const [i, { port, target, protocol, nodePort, publication }] of record.ports.entries()) {
    const isPublished = nodePort !== undefined || publication !== undefined;
    if (!isPublished || protocol !== "tcp") continue;
    // Charts usually give the container's port by name.
    const databasePort = typeof target === "number" ? target : port;
    const database = findDatabaseName(databasePort);
    if (database === undefined) continue;
    findings.warn(
      `spec.ports[${i}]`,
      `the ${database} port ${databasePort} is published on all addresses of every node. Keep it private with the type ClusterIP, or a LoadBalancer with loadBalancerSourceRanges. If it is meant to be public, add the annotation ${publicAnnotation}: "true"`,
    );
  }
}
