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
import type { MigrationScope, ReleaseMember } from "./release.ts";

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

export function isInScope({ images, except }: MigrationScope, spec: ServiceSpec): boolean {
  return !except.includes(spec.name) && identifyImages(spec).some((each) => images.includes(each));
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
  const specs = new Map(unfinished.map(({ name }) => [name, find(name)?.spec]));
  const scopes = new Map<string, MigrationScope>();
  const listAwaited = (name: string): readonly string[] => {
    const written = find(name)?.spec.dependsOn?.map(({ service }) => service) ?? [];
    const spec = specs.get(name);
    const implied = spec ? scopes.keys().filter((job) => waitsFor(scopes.get(job), spec)) : [];
    return [...written, ...implied];
  };
  for (const { name } of unfinished) {
    const job = find(name);
    if (job === undefined || !isMigration(job.spec, state)) continue;
    const owners = [job, ...listWaitingServices(state.services, job)].map(({ spec }) => spec);
    const needed = new Set([name]);
    for (const spec of specs.values()) {
      if (spec !== undefined && mayBeNeeded(state, spec, job.spec, owners)) needed.add(spec.name);
    }
    // The loop also visits the entries that it adds.
    for (const each of needed) for (const next of listAwaited(each)) needed.add(next);
    const images = [...new Set(owners.flatMap(identifyImages))];
    const except = [...needed].filter((each) => {
      const spec = specs.get(each);
      return spec !== undefined && isInScope({ images, except: [] }, spec);
    });
    scopes.set(name, { images, except });
  }
  return members.map(({ precedes: _earlier, ...member }) => {
    const precedes = scopes.get(member.name);
    return { ...member, ...(precedes && { precedes }) };
  });
}

function waitsFor(scope: MigrationScope | undefined, spec: ServiceSpec): boolean {
  return scope !== undefined && isInScope(scope, spec);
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
  const shared = new Set(owners.flatMap(listVolumes));
  return refersTo(job, server) || listVolumes(server).some((volume) => !shared.has(volume));
}

function listVolumes({ template }: ServiceSpec): readonly (string | undefined)[] {
  return mountsOf(template)
    .filter(({ kind }) => kind === "volume")
    .map(({ source }) => source);
}
