// What `skein up` reports after it has submitted a Compose file or Kubernetes manifests.

import type { ServiceView } from "../../api/contract/index.ts";
import { formatCause } from "../../features/services/io/rollout/rollout-failures.ts";
import { codeOf } from "../../lib/index.ts";
import { describeAddresses, formatPortWarnings } from "../output/format-addresses.ts";
import { type Session, show } from "../session/session.ts";
import { withWaitTimeout } from "../session/wait-timeout.ts";
import { awaitCertificates } from "./await-certificates.ts";
import { printWarnings } from "./print-warnings.ts";
import { warnOfStorage } from "./storage-warnings.ts";

type Submitted = {
  readonly namespaces: readonly string[];
  /** Its Ingresses and HTTPRoutes, as `Ingress shop/web`. */
  readonly routeObjects?: readonly string[];
  /** The warnings that were printed already. */
  readonly warnings: readonly string[];
  readonly sinceMs: number;
  /** The JSON output, to which the services are added. */
  readonly result: object;
  readonly waitTimeoutMs: number | undefined;
  readonly follow: (session: Session) => Promise<readonly ServiceView[]>;
};

/** Waits for the rollout, then prints the addresses and what may keep clients from them. */
export async function awaitAndReport(session: Session, submitted: Submitted): Promise<void> {
  const { namespaces, routeObjects, waitTimeoutMs = 0, follow } = submitted;
  const running = await withWaitTimeout(session, waitTimeoutMs, follow).catch(
    async (error: unknown) => {
      // Missing service discovery may be the cause.
      if (["failed", "timed_out"].includes(codeOf(error) ?? ""))
        for (const namespace of namespaces) await warnOfMissingDiscovery(session, namespace);
      throw error;
    },
  );
  const services = await awaitCertificates(session, running, routeObjects);
  const status = await session.client.call("status", { signal: session.signal });
  show(session, { ...submitted.result, services }, () => describeAddresses(services, status));
  // The tasks are running, so these are only warnings.
  for (const warning of formatPortWarnings(services, status)) session.note(`warning: ${warning}\n`);
  const since = new Date(submitted.sinceMs);
  for (const { node, service, message } of await findFailedStarts(session, services, since)) {
    session.note(
      `warning: ${node} could not start ${service}, which runs on other nodes: ${message}\nSee: skein events ${service}\n`,
    );
  }
  for (const namespace of namespaces)
    await warnOfStorage(session, { namespace }, submitted.warnings);
  await warnOfNetwork(session, namespaces);
}

/** The part of the report that needs no running task. */
export async function warnOfNetwork(
  session: Session,
  namespaces: readonly string[],
): Promise<void> {
  const { client, signal } = session;
  for (const namespace of namespaces) {
    const blocked = client.call("blockedPorts", { params: { namespace }, signal });
    await printWarnings(session, `the firewalls for the ports of ${namespace}`, blocked);
    await warnOfMissingDiscovery(session, namespace);
  }
}

async function warnOfMissingDiscovery(session: Session, namespace: string): Promise<void> {
  const { client, signal } = session;
  const warnings = client.call("nameless", { params: { namespace }, signal });
  await printWarnings(session, `service discovery for ${namespace}`, warnings);
}

/** A node that could not start a service, with the error of its last attempt. */
type FailedStart = {
  readonly node: string;
  readonly service: string;
  readonly message: string;
};

/**
 * Finds nodes that failed to start these services and run none of their tasks. Other nodes took
 * over, so a full disk or a missing driver would otherwise go unnoticed.
 */
async function findFailedStarts(
  { client, signal }: Session,
  services: readonly ServiceView[],
  since: Date,
): Promise<readonly FailedStart[]> {
  const failed = new Map<string, FailedStart>();
  for (const { namespace, name: service } of services) {
    const filter = { type: "Warning", reason: "StartFailed" } as const;
    const query = { namespace, object: service, ...filter, since: since.toISOString(), limit: 100 };
    const { events } = await client.call("listEvents", { query, signal });
    if (events.length === 0) continue;
    const tasks = await client.call("listTasks", { query: { namespace, service }, signal });
    const running = new Set(
      tasks.flatMap(({ status, node }) => (status === "running" && node !== null ? [node] : [])),
    );
    for (const event of events) {
      const { node } = event;
      if (node === null || running.has(node)) continue;
      failed.set(`${service} ${node}`, { node, service, message: formatCause(event) });
    }
  }
  return [...failed.values()];
}
