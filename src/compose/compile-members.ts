import type { CompiledService } from "./compile/compile-service.ts";
import { reportEngineSocket } from "./compile/container/engine-socket.ts";
import { reportHostPrivileges } from "./compile/container/host-privileges.ts";
import type { PodGroup, RelatedService } from "./compile/pods/pod-groups.ts";
import { resolveVolumesFrom } from "./compile/storage/volumes-from.ts";
import type { Section } from "./load/section.ts";
import type { ProjectFiles } from "./traefik/mounted-files.ts";
import { routeByLabels } from "./traefik/route-by-labels.ts";
import { reportRoutingLabels } from "./traefik/routing-labels.ts";

/** Compiles the services of a file, with the routes and mounts that they get from each other. */
export function compileMembers<Service extends RelatedService & { readonly section: Section }>(
  services: readonly Service[],
  compile: (service: Service) => CompiledService,
  file: {
    readonly top: Section;
    readonly groups: readonly PodGroup[];
    readonly project: ProjectFiles & { readonly withoutLabelRoutes?: boolean };
  },
) {
  const { top, groups, project } = file;
  const asWritten = services.map((service) => ({ ...service, compiled: compile(service) }));
  const all = asWritten.map(({ compiled }) => compiled);
  const usesTraefikLabels =
    top.choice("x-ingress-from", ["traefik"]) !== undefined && !project.withoutLabelRoutes;
  reportRoutingLabels(all, { project, usesTraefikLabels });
  const sections = usesTraefikLabels ? routeByLabels(top, all, file) : undefined;
  const routed = asWritten.map((service) => {
    const section = sections?.get(service.name);
    return section ? { ...service, section, compiled: compile({ ...service, section }) } : service;
  });
  const members = resolveVolumesFrom(groups, routed);
  for (const { compiled, diagnostics } of members) {
    reportHostPrivileges(compiled, diagnostics);
    reportEngineSocket(compiled);
  }
  return members;
}
