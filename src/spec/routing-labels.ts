import type { CompiledService } from "./compile-service.ts";
import type { Diagnostics } from "./diagnostics.ts";

/** A route as Traefik and Caddy read it from the engine, by the label that names its host. */
const routing = /^(?:traefik\.http\.routers\..+\.rule|caddy(?:_\d+)?)$/;

/** Says of a service that is routed by labels elsewhere that nothing here does so. */
export function noticeRoutingLabels(
  { spec, section, position }: CompiledService,
  diagnostics: Diagnostics,
): void {
  const names = [...Object.keys(spec.template.labels), ...Object.keys(spec.labels)];
  const found = names.find((name) => routing.test(name));
  if (found === undefined || spec.ingress.length > 0) return;
  const key = Object.hasOwn(spec.labels, found) ? "deploy" : "labels";
  diagnostics.notice(
    section.has(key) ? section.positionOf(key) : position,
    `Skein routes nothing to \`${spec.name}\` by its label \`${found}\``,
    found.startsWith("traefik")
      ? "`skein convert` writes the `x-ingress` that says the same"
      : 'write `x-ingress: ["HOST:PORT"]` to have it answer on every machine',
  );
}
