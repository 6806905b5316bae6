// Decides which services of a release wait for a migration without `depends_on`: those that move to
// its image. See docs/design/scheduling.md#order.

import { serviceKey } from "../../../lib/index.ts";
import { isDatabase } from "../../spec/database.ts";
import { refersTo } from "../../spec/host-references.ts";
import { withoutPin } from "../../spec/images/image-reference.ts";
import { containersOf, mountsOf } from "../../spec/pod.ts";
import { isJobMode } from "../../spec/service-queries.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { isMigration, listWaitingServices } from "../migrations.ts";
import { tasksOf } from "../task-indexes.ts";
import type { MigrationScope, ReleaseMember } from "./release-record.ts";

const identitiesBySpec = new WeakMap<ServiceSpec, readonly string[]>();

/** Services with the same `build` have different image names, but the same pin. */
function identifyImages(spec: ServiceSpec): readonly string[] {
  return identitiesBySpec.getOrInsertComputed(spec, () =>
    containersOf(spec.template)
      .filter(({ role }) => role === "main")
      .flatMap(({ template: { image } }) => {
        const name = withoutPin(image);
        return name === image ? [name] : [name, image.slice(name.length)];
      }),
  );
}

const exceptionsByScope = new WeakMap<MigrationScope, ReadonlySet<string>>();

export function isInScope(scope: MigrationScope, spec: ServiceSpec): boolean {
  const except = exceptionsByScope.getOrInsertComputed(scope, () => new Set(scope.except));
  return !except.has(spec.name) && hasImage(spec, scope.images);
}

function hasImage(spec: ServiceSpec, images: readonly string[]): boolean {
  return identifyImages(spec).some((each) => images.includes(each));
}

/**
 * Gives each unfinished migration among the members its scope. A scope excludes everything that its
 * migration waits for, also through the scopes before it, so the waits never form a cycle.
 */
export function orderMigrations(
  state: ClusterState,
  namespace: string,
  members: readonly ReleaseMember[],
): readonly ReleaseMember[] {
  const find = (name: string) => state.services.get(serviceKey(namespace, name));
  const unfinished = members.filter(({ isDone }) => !isDone);
  const specs = new Map<string, ServiceSpec>();
  for (const { name } of unfinished) {
    const spec = find(name)?.spec;
    if (spec !== undefined) specs.set(name, spec);
  }
  const scopes = new Map<string, MigrationScope>();
  const addAwaited = (needed: Set<string>) => {
    const unreached = new Map(scopes);
    // The loop also visits the entries that it adds.
    for (const name of needed) {
      for (const { service } of find(name)?.spec.dependsOn ?? []) needed.add(service);
      const spec = specs.get(name);
      if (spec === undefined) continue;
      for (const [job, scope] of unreached) {
        if (!isInScope(scope, spec)) continue;
        needed.add(job);
        unreached.delete(job);
      }
    }
  };
  for (const name of specs.keys()) {
    const job = find(name);
    if (job === undefined || !isMigration(job.spec, state)) continue;
    const owners = [job, ...listWaitingServices(state.services, job)].map(({ spec }) => spec);
    const images = [...new Set(owners.flatMap(identifyImages))];
    const candidates = [...specs.values()].filter((spec) => hasImage(spec, images));
    const servers = candidates.filter((spec) => mayBeNeeded(state, spec, job.spec, owners));
    const needed = new Set([name, ...servers.map((spec) => spec.name)]);
    addAwaited(needed);
    const except = candidates.map((spec) => spec.name).filter((each) => needed.has(each));
    scopes.set(name, { images, except });
  }
  return members.map(({ precedes: _earlier, ...member }) => {
    const precedes = scopes.get(member.name);
    return { ...member, ...(precedes && { precedes }) };
  });
}

/**
 * Whether a job may poll a server without `depends_on`, as a setup script that runs in the server's
 * own image does. Holding back a server that is not running yet would then block both for good.
 */
function mayBeNeeded(
  state: ClusterState,
  server: ServiceSpec,
  job: ServiceSpec,
  owners: readonly ServiceSpec[],
): boolean {
  if (isJobMode(server.mode) || owners.includes(server)) return false;
  if (isDatabase(server.template)) return true;
  if (tasksOf(state, serviceKeyOf(server)).some(({ desired }) => desired === "running"))
    return false;
  // A service with the application's image is a worker, even if it has a volume or is in a variable.
  const isApplication = owners.some(
    (each) => each !== job && hasImage(server, identifyImages(each)),
  );
  if (isApplication)
    return refersTo({ ...job, template: { ...job.template, environment: {} } }, server);
  return refersTo(job, server) || mountsOf(server.template).some(({ kind }) => kind === "volume");
}
