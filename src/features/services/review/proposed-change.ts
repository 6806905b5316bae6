// Works out what some commands would change, in the same terms for every kind of workload.

import type { ClusterFacts } from "../../../api/views/service-views.ts";
import type { ServiceKey } from "../../../lib/index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { namespacesOfAuthor } from "../../../model/state/authority.ts";
import { servicesThatMayBind } from "../../../model/state/claims/claim-mounts.ts";
import { boundClaimOf, type PersistentVolume } from "../../../model/state/claims/claims.ts";
import { toServiceCommand } from "../../../model/state/fsm/apply-objects.ts";
import { withoutServices } from "../../../model/state/fsm/apply-services.ts";
import {
  type ClusterState,
  type Command,
  desiredReplicas,
  type Observations,
  preview,
  serviceKeyOf,
} from "../../../model/state/index.ts";
import { isInScope } from "../../../model/state/namespace-scope.ts";
import { recordsOf } from "../../../model/state/objects/stored-object.ts";
import { isProjectRollback } from "../../../model/state/releases/release-commands.ts";
import { serviceStorageMounts } from "../../../model/state/volumes/storage-mounts.ts";
import { withPlaceholderSecrets } from "../service-state.ts";

export type ProposedChange = {
  readonly before: ClusterState;
  readonly commands: readonly Command[];
  readonly after: ClusterState;
  readonly observations: Observations;
  readonly isDryRun: boolean;
  /** The namespaces that the author may see. Undefined means all. */
  readonly within: readonly string[] | undefined;
  /** The services that are submitted, rolled back or scaled up, or whose persistent volumes change. */
  readonly services: ReadonlySet<ServiceKey>;
  /** Their specs after the change. */
  readonly specs: readonly ServiceSpec[];
  /** The bound persistent volumes that change, and that no service mounts. */
  readonly unmountedVolumes: readonly PersistentVolume[];
};

export function proposeChange(
  { state: before, observations }: Pick<ClusterFacts, "state" | "observations">,
  commands: readonly Command[],
  { author, isDryRun }: { readonly author: string; readonly isDryRun: boolean },
): ProposedChange {
  let after = before;
  for (const command of commands) {
    const state = isDryRun ? withPlaceholderSecrets(after, command) : after;
    // A rejection is left to the log, since this node may be behind it.
    after = preview(state, command).state;
  }
  // A deploy is judged by what remains when its release has succeeded.
  const removed = commands.flatMap((each) => (each.kind === "put_services" && each.remove) || []);
  const orphans = removed.filter((key) => after.services.get(key)?.spec.awaitsRemoval);
  if (orphans.length > 0) after = withoutServices(after, orphans);
  const within = namespacesOfAuthor(before, author);
  const services = new Set(commands.flatMap((command) => listNamedServices(before, command)));
  const volumes = listChangedVolumes({ before, after, within });
  const mounts = listMountsOfVolumes(after, volumes);
  for (const { service } of mounts) services.add(service);
  const mounted = new Set(mounts.map(({ binding }) => binding?.volume.name));
  const unmountedVolumes = volumes.filter(({ name }) => !mounted.has(name));
  const specs = [...services].flatMap((key) => after.services.get(key)?.spec ?? []);
  return {
    before,
    commands,
    after,
    observations,
    isDryRun,
    within,
    services,
    specs,
    unmountedVolumes,
  };
}

export function isVisible(
  { within }: Pick<ProposedChange, "within">,
  { namespace }: { readonly namespace: string },
): boolean {
  return isInScope(within, namespace);
}

/** The specs that a client sent. Those of Kubernetes workloads are compiled by the daemon. */
export function listClientSpecs({ commands }: ProposedChange): readonly ServiceSpec[] {
  return commands.flatMap((command) => (command.kind === "put_services" ? command.specs : []));
}

export function listRemoved({ before, commands }: Pick<ProposedChange, "before" | "commands">) {
  return commands
    .flatMap((command) => (command.kind === "put_services" && command.remove) || [])
    .flatMap((key) => before.services.get(key)?.spec ?? []);
}

function listNamedServices(before: ClusterState, proposed: Command): readonly ServiceKey[] {
  const command = toServiceCommand(proposed);
  if (command.kind === "put_services") return command.specs.map(serviceKeyOf);
  if (command.kind === "roll_back_service") return [command.service];
  if (command.kind !== "scale_service") return [];
  const service = before.services.get(command.service);
  // Fewer replicas need no new storage.
  return service && command.replicas > desiredReplicas(service) ? [command.service] : [];
}

/** Any claim, volume or class can change what other claims are bound to. */
function listChangedVolumes(
  change: Pick<ProposedChange, "before" | "after" | "within">,
): readonly PersistentVolume[] {
  const { before, after } = change;
  return diffMaps(recordsOf(before, "volume"), recordsOf(after, "volume"))
    .flatMap((difference) => difference.after ?? [])
    .filter((volume) => {
      const claim = boundClaimOf(after, volume);
      return claim !== undefined && isVisible(change, claim);
    });
}

function listMountsOfVolumes(state: ClusterState, volumes: readonly PersistentVolume[]) {
  const names = new Set(volumes.map(({ name }) => name));
  const candidates = volumes.flatMap(({ record }) =>
    servicesThatMayBind(state, record.mount.source),
  );
  return [...new Set(candidates)]
    .flatMap(({ spec }) => serviceStorageMounts(state, spec))
    .filter(({ binding }) => binding !== undefined && names.has(binding.volume.name));
}

export function isRollback(command: Command): boolean {
  return command.kind === "roll_back_service" || isProjectRollback(command);
}
