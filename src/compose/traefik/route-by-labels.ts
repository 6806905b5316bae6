// Implements `x-ingress-from: traefik`, which derives ingress routes from Traefik labels.

import type { Json, Position } from "../../model/spec/service-spec.ts";
import type { CompiledService } from "../compile/compile-service.ts";
import type { PodGroup } from "../compile/pods/pod-groups.ts";
import type { Section } from "../load/section.ts";
import { jsonToTree } from "../schema/tree.ts";
import { toIngressEntries } from "./convert-entries.ts";
import type { ProjectFiles } from "./mounted-files.ts";
import { selectRouters } from "./select-routers.ts";
import { readTraefikLabels } from "./traefik-routers.ts";

/** Traefik falls back on the image's `EXPOSE`, which is unknown until a node has the image. */
const assumedPort = 80;

/**
 * Returns the services to compile again, by name, with the `x-ingress` that `skein convert` would
 * write. Traefik's own service is disabled.
 */
export function routeByLabels(
  top: Section,
  services: readonly CompiledService[],
  { groups, project }: { readonly groups: readonly PodGroup[]; readonly project: ProjectFiles },
): ReadonlyMap<string, Section> {
  const { diagnostics } = top;
  const position = top.positionOf("x-ingress-from");
  const { config, routers, others } = readTraefikLabels(
    services.map(({ spec }) => spec),
    project,
  );
  const isInPod = groups.some(
    ({ members }) => members.length > 1 && members.includes(config.service ?? ""),
  );
  const blocker = isInPod
    ? `\`${config.service}\` is part of a pod, and cannot be disabled on its own`
    : config.blocker;
  if (blocker !== undefined) {
    const hint = "copy Traefik's access restrictions to the labels, then remove its service";
    diagnostics.problem(position, `Traefik's labels cannot be used: ${blocker}`, hint);
    return new Map();
  }
  if (config.service === undefined) {
    const message =
      "Traefik is not in this file, so middlewares and TLS options of its entry points do not apply";
    diagnostics.remark(position, message, "add those that protect a route to its labels");
  }

  // Exposed ports are sorted, and Traefik too takes the lowest.
  const ports = new Map(services.map(({ spec }) => [spec.name, spec.template.exposedPorts[0]]));
  const verdict = selectRouters(
    routers.map((each) => ({ ...each, port: each.port ?? ports.get(each.service) ?? assumedPort })),
    ({ service, keys }) =>
      service === config.service && keys.some((each) => !("redirect" in each))
        ? "it leads to Traefik itself, which is not started"
        : undefined,
  );
  const sections = new Map<string, Section>();
  for (const service of services) {
    const { name } = service.spec;
    const isOwn = (each: { readonly service: string }) => each.service === name;
    const section = routeService(service, {
      isTraefik: name === config.service,
      accepted: verdict.accepted.filter(isOwn),
      refused: verdict.refused.filter(({ router }) => isOwn(router)),
      portless: routers
        .filter((each) => isOwn(each) && each.port === undefined)
        .map((each) => each.name),
      unread: others.find(isOwn)?.labels ?? [],
    });
    if (section !== undefined) sections.set(name, section);
  }
  return sections;
}

type Routing = ReturnType<typeof selectRouters> & {
  readonly isTraefik: boolean;
  /** Names of routers whose port the file does not state. */
  readonly portless: readonly string[];
  /** Labels that belong to no HTTP router. */
  readonly unread: readonly string[];
};

function routeService(service: CompiledService, routing: Routing): Section | undefined {
  const { spec, section } = service;
  const position = section.positionOf(section.has("labels") ? "labels" : "deploy");
  if (spec.ingress.length > 0 && !routing.isTraefik) {
    if (routing.accepted.length + routing.refused.length === 0) return undefined;
    const message = `\`${spec.name}\` has \`x-ingress\`, so its Traefik routers and their middlewares do not apply`;
    section.diagnostics.notice(position, message, "keep only one of the two");
    return undefined;
  }
  report(service, routing, position);
  const ingress = toIngressEntries(routing.accepted, (value) => value).map(({ value }) => value);
  const entries = (keys: Readonly<Record<string, Json>>) =>
    Object.entries(keys).map(
      ([key, value]) =>
        [key, { keyPosition: position, value: jsonToTree(value, position) }] as const,
    );
  if (!routing.isTraefik) {
    return section.withEntries(new Map([...section.entries, ...entries({ "x-ingress": ingress })]));
  }
  const message = `\`${spec.name}\` is not started and publishes no port: Skein's proxy replaces Traefik`;
  section.diagnostics.remark(
    service.position,
    message,
    "to replace its labels with `x-ingress`, run `skein convert`",
  );
  // It stays a service, so that `up` stops a Traefik that runs already and frees its ports.
  const { image } = spec.template;
  return section.withEntries(
    new Map(entries({ image, pull_policy: "never", scale: 0, "x-ingress": ingress })),
  );
}

function report({ spec, section }: CompiledService, routing: Routing, position: Position): void {
  const notice = (message: string, hint?: string) =>
    section.diagnostics.notice(position, message, hint);
  const subject = `\`${spec.name}\``;
  for (const { router, why } of routing.refused) {
    notice(
      `the router \`${router.name}\` of ${subject} is refused, and gets no requests: ${why}`,
      "change its labels, or write `x-ingress` with the protection that it needs",
    );
  }
  for (const { name, port, losses } of routing.accepted) {
    for (const loss of losses)
      notice(
        `${subject} is routed without ${loss}`,
        "if it is needed, handle it in the application",
      );
    if (!routing.portless.includes(name) || routing.isTraefik) continue;
    notice(
      `the router \`${name}\` of ${subject} names no port, so port ${port} is assumed`,
      `add the label \`traefik.http.services.${name}.loadbalancer.server.port\``,
    );
  }
  const [unread] = routing.unread;
  if (unread !== undefined) {
    notice(
      `\`${unread}\` of ${subject} routes nothing: only HTTP routers of Traefik 2 and 3 are read`,
      "use `ports` or `x-ingress`",
    );
  }
}
