// Implements `skein convert`, which adds `x-ingress` entries for a manifest's Traefik labels.

import { isMap, isNode, parseDocument, type YAMLMap } from "yaml";
import { containersOf } from "../../model/spec/pod.ts";
import type { Json, ServiceSpec } from "../../model/spec/service-spec.ts";
import {
  createUninterpolator,
  formatEntryLines,
  type IngressEntry,
  toIngressEntries,
} from "./convert-entries.ts";
import type { ProjectFiles } from "./mounted-files.ts";
import { selectRouters } from "./select-routers.ts";
import { readTraefikLabels, type TraefikRouter } from "./traefik-routers.ts";

export type Conversion = {
  readonly text: string;
  readonly converted: readonly Converted[];
  readonly left: readonly {
    readonly service: string;
    readonly what: string;
    readonly why: string;
  }[];
};

type Converted = {
  readonly service: string;
  readonly routes: readonly string[];
  readonly losses: readonly string[];
};

/**
 * Inserts the entries and leaves the rest of the text unchanged. `specs` are the compiled services,
 * including override files.
 */
export function convertManifest(
  text: string,
  specs: readonly ServiceSpec[],
  environment: Readonly<Record<string, string>>,
  project: ProjectFiles = {},
): Conversion {
  const document = parseDocument(text, { uniqueKeys: false });
  const findServiceMap = (service: string) => [document.getIn(["services", service])].find(isMap);
  const routed = specs
    .filter(({ ingress }) => ingress.length > 0)
    .flatMap((spec) => containersOf(spec.template).map(({ name }) => name || spec.name));
  const { routers, others } = readTraefikLabels(specs, project);
  const isUnrouted = ({ service }: TraefikRouter) => !routed.includes(service);
  const { accepted, refused } = selectRouters(routers, (router) =>
    isUnrouted(router) ? checkEditable(findServiceMap(router.service)) : undefined,
  );
  const uninterpolate = createUninterpolator(document, environment);
  const convertible = accepted.filter(isUnrouted);
  const converted = [...Map.groupBy(convertible, ({ service }) => service)].map(
    ([service, own]) => ({
      service,
      entries: toIngressEntries(own, uninterpolate),
      losses: [...new Set(own.flatMap(({ losses }) => losses))],
    }),
  );
  const left = [
    ...refused.flatMap(({ router, why }) =>
      !isUnrouted(router)
        ? []
        : { service: router.service, what: `the router \`${router.name}\``, why },
    ),
    ...others.flatMap(({ service, labels }) =>
      labels.length === 0
        ? []
        : {
            service,
            what: labels.join(", "),
            why: "only HTTP routers of Traefik 2 and 3 are read",
          },
    ),
  ];
  const edited = converted
    .map((each) => planInsertion(text, findServiceMap(each.service), each))
    .sort((a, b) => b.at - a.at)
    .reduce((all, { at, added }) => all.slice(0, at) + added + all.slice(at), text);
  return {
    text: edited,
    converted: converted.map(({ service, entries, losses }) => ({
      service,
      routes: entries.map(({ route }) => route),
      losses,
    })),
    left,
  };
}

/** The `x-ingress` of each service whose routers can all be converted. */
export function convertibleEntries(
  specs: readonly ServiceSpec[],
  project: ProjectFiles,
): ReadonlyMap<string, readonly Json[]> {
  const routers = readTraefikLabels(specs, project).routers.map(
    (each): TraefikRouter => ({ ...each, port: each.port ?? "PORT" }),
  );
  const { accepted, refused } = selectRouters(routers);
  const byService = Map.groupBy(accepted, ({ service }) => service);
  for (const { router } of refused) byService.delete(router.service);
  return new Map(
    [...byService].map(([service, own]) => [
      service,
      toIngressEntries(own, (value) => value).map(({ value }) => value),
    ]),
  );
}

function checkEditable(map: YAMLMap | undefined): string | undefined {
  if (map === undefined) return "its service is not defined directly in this file";
  return map.anchor && `other services inherit its service's keys through \`&${map.anchor}\``;
}

/** Inserts `x-ingress` as the service's first key, above the comments of the current first key. */
function planInsertion(
  text: string,
  map: YAMLMap | undefined,
  { entries, losses }: Pick<Converted, "losses"> & { readonly entries: readonly IngressEntry[] },
) {
  const key = map?.items[0]?.key;
  const start = (isNode(key) && key.range?.[0]) || 0;
  const quoted = entries.map(({ value }) => JSON.stringify(value));
  if (map?.flow) return { at: start, added: `"x-ingress": [${quoted.join(", ")}], ` };
  const before = text.slice(0, start).split(/(?<=\n)/);
  const indent = /^ */.exec(before.pop() ?? "")?.[0];
  while (/^\s*(?:#|$)/.test(before.at(-1) ?? ".")) before.pop();
  const end = before.at(-1)?.endsWith("\r\n") ? "\r\n" : "\n";
  const lines = [
    ...losses.map((loss) => `# Not converted: ${loss.replace(/\s/g, " ")}.`),
    "x-ingress:",
    ...entries.flatMap(formatEntryLines),
  ];
  return { at: before.join("").length, added: lines.map((line) => indent + line + end).join("") };
}
