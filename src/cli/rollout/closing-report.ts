// What `skein up` reports after it has submitted a Compose file or Kubernetes manifests.

import type { Change, ServiceView } from "../../api/contract/index.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { describeAddresses, formatPortWarnings } from "../output/format-addresses.ts";
import type { Session } from "../session/session.ts";
import { withWaitTimeout } from "../session/wait-timeout.ts";
import { awaitCertificates } from "./await-certificates.ts";
import { printWarnings } from "./print-warnings.ts";
import { warnOfStorage } from "./storage-warnings.ts";
import { warnOfEvents } from "./warning-events.ts";

type Submitted = {
  readonly namespaces: readonly string[];
  /** The services that are deployed. Undefined means all of the namespaces. */
  readonly services?: ReadonlySet<string>;
  readonly changes?: readonly Change[];
  /** Its Ingresses and HTTPRoutes, as `Ingress shop/web`. */
  readonly routeObjects?: readonly string[];
  /** The warnings that were printed already. */
  readonly warnings: readonly string[];
  readonly sinceMs: number;
  readonly waitTimeoutMs: number | undefined;
  readonly follow: (session: Session) => Promise<readonly ServiceView[]>;
  /** Prints the output. After a failure there are neither ready services nor addresses. */
  readonly printResult: (
    ready: readonly ServiceView[] | undefined,
    addresses: string,
  ) => Promise<void> | void;
};

/** The failures after which the cluster can say what its services run. */
const rolloutFailures = ["failed", "timed_out", "not_placeable", "conflict"];

type Check = (session: Session) => Promise<void>;

/** Waits for the rollout, then prints the result and what may keep clients from the services. */
export async function awaitAndReport(session: Session, submitted: Submitted): Promise<void> {
  const { namespaces, routeObjects, waitTimeoutMs = 0, follow, printResult } = submitted;
  const running = await withWaitTimeout(session, waitTimeoutMs, follow).catch(
    async (error: unknown) => {
      await reportFailure(session, submitted, codeOf(error) ?? "");
      throw error;
    },
  );
  const services = await awaitCertificates(session, running, routeObjects);
  const [status, warnings] = await Promise.all([
    session.client.call("status", { signal: session.signal }),
    collectWarnings(session, [
      ...listEventChecks(submitted, false),
      ...namespaces.map(
        (namespace): Check =>
          (quiet) =>
            warnOfStorage(quiet, { namespace }, submitted.warnings),
      ),
      ...namespaces.flatMap(listNetworkChecks),
    ]),
  ]);
  await printResult(services, describeAddresses(services, status));
  // The tasks are running, so these are only warnings.
  for (const warning of formatPortWarnings(services, status)) session.note(`warning: ${warning}\n`);
  for (const warning of warnings) session.note(warning);
}

async function reportFailure(session: Session, submitted: Submitted, code: string): Promise<void> {
  if (!rolloutFailures.includes(code)) return;
  if (code !== "conflict")
    for (const check of listEventChecks(submitted, true)) await check(session);
  // Missing service discovery may be the cause.
  if (code === "failed" || code === "timed_out")
    for (const namespace of submitted.namespaces) await warnOfMissingDiscovery(session, namespace);
  try {
    await submitted.printResult(undefined, "");
  } catch (error) {
    // The failure of the rollout matters more.
    session.note(`warning: could not list what the services run: ${messageOf(error)}\n`);
  }
}

/** The part of the report that needs no running task. */
export async function warnOfNetwork(
  session: Session,
  namespaces: readonly string[],
): Promise<void> {
  const warnings = await collectWarnings(session, namespaces.flatMap(listNetworkChecks));
  for (const warning of warnings) session.note(warning);
}

/** Runs checks at the same time, and returns their notes in the order of the checks. */
async function collectWarnings(
  session: Session,
  checks: readonly Check[],
): Promise<readonly string[]> {
  const collect = async (check: Check) => {
    const notes: string[] = [];
    await check({ ...session, note: (text) => void notes.push(text) });
    return notes;
  };
  return (await Promise.all(checks.map(collect))).flat();
}

function listEventChecks(
  { namespaces, services, changes, sinceMs }: Submitted,
  hasFailed: boolean,
): readonly Check[] {
  return namespaces.map(
    (namespace) => (session) =>
      warnOfEvents(session, { namespace, services, changes, sinceMs, hasFailed }),
  );
}

function listNetworkChecks(namespace: string): readonly Check[] {
  return [
    (session) => warnOfBlockedPorts(session, namespace),
    (session) => warnOfMissingDiscovery(session, namespace),
  ];
}

async function warnOfBlockedPorts(session: Session, namespace: string): Promise<void> {
  const { client, signal } = session;
  const blocked = client.call("blockedPorts", { params: { namespace }, signal });
  await printWarnings(session, `the firewalls for the ports of ${namespace}`, blocked);
}

async function warnOfMissingDiscovery(session: Session, namespace: string): Promise<void> {
  const { client, signal } = session;
  const warnings = client.call("nameless", { params: { namespace }, signal });
  await printWarnings(session, `service discovery for ${namespace}`, warnings);
}
