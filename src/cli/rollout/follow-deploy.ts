// Follows an accepted change of a project to its end, and reports what each service runs then.

import type { AppliedChanges, ServiceView } from "../../api/contract/index.ts";
import { type Session, show } from "../session/session.ts";
import { awaitAndReport } from "./closing-report.ts";
import { followRollout } from "./follow.ts";
import { type DeployOutcome, formatServiceTable, hasOldReplicas } from "./service-table.ts";

type Deploy = {
  readonly namespace: string;
  /** The services to wait for. The other members of their release are added. */
  readonly names: ReadonlySet<string>;
  /** The response to the change. The JSON output is this, with the release and the services. */
  readonly applied: AppliedChanges;
  /** The warnings that were printed already. */
  readonly warnings?: readonly string[];
  /** Earlier events do not belong to this change. Default: now. */
  readonly sinceMs?: number;
  readonly waitTimeoutMs?: number | undefined;
};

/** Prints the table of services after a success and after a failure, which it then throws. */
export async function followDeploy(session: Session, deploy: Deploy): Promise<void> {
  const { namespace, names, applied, warnings = [], sinceMs = session.now() } = deploy;
  const { changes } = applied;
  let number = applied.release;
  const onRelease = (joined: number) => {
    number ??= joined;
  };
  const options = { namespace, isUpdate: true, changes, release: number, joinsReleases: true };
  await awaitAndReport(session, {
    namespaces: [namespace],
    services: names,
    changes,
    warnings,
    sinceMs,
    waitTimeoutMs: deploy.waitTimeoutMs,
    follow: (limited) => followRollout(limited, names, { ...options, onRelease }),
    printResult: async (ready, addresses) => {
      const outcome = await fetchOutcome(session, deploy, number, ready);
      const { release, services } = outcome;
      const result = { ...applied, release, services };
      show(session, result, () => addresses + formatServiceTable(outcome));
    },
  });
}

export async function fetchRelease(
  { client, signal }: Session,
  namespace: string,
  number: number | undefined,
) {
  if (number === undefined) return undefined;
  const releases = await client.call("listReleases", { params: { namespace }, signal });
  return releases.find((each) => each.number === number);
}

async function fetchOutcome(
  session: Session,
  { namespace, names, applied: { changes } }: Deploy,
  number: number | undefined,
  ready: readonly ServiceView[] | undefined,
): Promise<DeployOutcome> {
  const { client, signal } = session;
  const query = { namespace };
  const [release, all] = await Promise.all([
    fetchRelease(session, namespace, number),
    ready ?? client.call("listServices", { query, signal }),
  ]);
  const shown = names.union(new Set(release?.services.map(({ name }) => name)));
  const services = ready ?? all.filter(({ name }) => shown.has(name));
  const tasks = services.some(hasOldReplicas)
    ? await client.call("listTasks", { query, signal })
    : [];
  return { services, changes, release, tasks };
}
