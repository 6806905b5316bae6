// Finds what a command would newly run. What runs already is not reviewed again.

import { mountsOf, type ServiceSpec, type TaskTemplate } from "../../model/spec/index.ts";
import { resolveTemplatedName } from "../../model/spec/templates/resolve-name.ts";
import { mapStrings } from "../../model/spec/templates/swarm-templates.ts";
import { toServiceCommand } from "../../model/state/fsm/apply-objects.ts";
import {
  type ClusterState,
  type Command,
  sameValue,
  serviceKeyOf,
} from "../../model/state/index.ts";

export function findChangedSpecs(
  before: ClusterState,
  command: Command,
  after: ClusterState,
): readonly ServiceSpec[] {
  return submittedSpecs(toServiceCommand(command), after).flatMap((spec) => {
    const service = before.services.get(serviceKeyOf(spec));
    if (service === undefined) return spec;
    // New labels can redirect the mounts of a revision that an automatic rollback would restore.
    const redirected = [...service.templates.values()]
      .filter(
        (template) =>
          !sameValue(resolveMounts(service.spec, template), resolveMounts(spec, template)),
      )
      .map((template) => ({ ...spec, template }));
    const isSame = sameValue(reviewedPart(service.spec.template), reviewedPart(spec.template));
    return isSame ? redirected : [spec, ...redirected];
  });
}

/** The specs with other changes than scaling, for a scanner that judges more than containers. */
export function findReconfiguredSpecs(
  { services }: ClusterState,
  command: Command,
): readonly ServiceSpec[] {
  const put = toServiceCommand(command);
  return (put.kind === "put_services" ? put.specs : []).filter((spec) => {
    const current = services.get(serviceKeyOf(spec))?.spec;
    const keys = [
      "labels",
      "ports",
      "ingress",
      "network",
      "placement",
      "volumes",
      "extensions",
    ] as const;
    return keys.some((key) => !sameValue(current?.[key], spec[key]));
  });
}

function submittedSpecs(command: Command, after: ClusterState): readonly ServiceSpec[] {
  if (command.kind === "put_services") return command.specs;
  const restored = command.kind === "roll_back_service" && after.services.get(command.service);
  return restored ? [restored.spec] : [];
}

function resolveMounts(spec: ServiceSpec, template: TaskTemplate) {
  return mapStrings(mountsOf(template), (text) => resolveTemplatedName(text, spec));
}

/** Omits what a secret rotation and `kubectl rollout restart` change. */
function reviewedPart({ pod, sandbox, ...main }: TaskTemplate) {
  return {
    containers: [main, ...(pod?.others ?? [])].map((container) => ({
      ...container,
      values: container.values?.map(({ version: _version, ...value }) => value),
    })),
    sandbox: sandbox && {
      ...sandbox,
      source: "",
      annotations: {},
      // These contain the hash of the revision.
      labels: {},
      scheduling: {},
      naming: sandbox.naming.kind === "ordinal" && sandbox.naming,
    },
  };
}
