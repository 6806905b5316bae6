// What `skein up` reports after it has submitted a Compose file or Kubernetes manifests.

import type { ServiceView } from "../../api/contract/index.ts";
import { codeOf } from "../../lib/index.ts";
import { describeAddresses, formatPortWarnings } from "../output/format-addresses.ts";
import { type Session, show } from "../session/session.ts";
import { withWaitTimeout } from "../session/wait-timeout.ts";
import { awaitCertificates } from "./await-certificates.ts";
import { printWarnings } from "./print-warnings.ts";
import { warnOfStorage } from "./storage-warnings.ts";
import { warnOfEvents } from "./warning-events.ts";

type Submitted = {
  readonly namespaces: readonly string[];
  /** The services that are deployed. Undefined means all of the namespaces. */
  readonly services?: ReadonlySet<string>;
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
  const reportEvents = async (hasFailed: boolean) => {
    const { services, sinceMs } = submitted;
    for (const namespace of namespaces)
      await warnOfEvents(session, { namespace, services, sinceMs, hasFailed });
  };
  const running = await withWaitTimeout(session, waitTimeoutMs, follow).catch(
    async (error: unknown) => {
      if (["failed", "timed_out", "not_placeable"].includes(codeOf(error) ?? ""))
        await reportEvents(true);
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
  await reportEvents(false);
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
