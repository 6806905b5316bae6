// Lists the cluster-wide resources that a service spec refers to, for ownership checks.

import { repositoryOf } from "../../spec/images/image-reference.ts";
import {
  backupSecretsOf,
  bindSourceOf,
  certificateSecretsOf,
  containerImages,
  containersOf,
  defaultAttachment,
  formatPortClaim,
  mountsOf,
  networkName,
  type PortSpec,
  type ServiceSpec,
  valueMountsOf,
} from "../../spec/index.ts";
import { resolveTemplatedName } from "../../spec/templates/resolve-name.ts";
import type { RouteRecord } from "../routes/route-record.ts";
import type { Resource } from "./resource.ts";

export type ResourceUse = Resource & {
  /**
   * Access that an admin grants separately: `write` or `export` for a volume, the path for a host,
   * `backup` for a secret that no container gets.
   */
  readonly access?: string;
  /** The file expects that something else creates it. */
  readonly isExternal?: boolean;
};

const cache = new WeakMap<ServiceSpec, readonly ResourceUse[]>();

/** Every resource that a service names, with templates expanded and names normalized. */
export function resourceUses(spec: ServiceSpec): readonly ResourceUse[] {
  return cache.getOrInsertComputed(spec, () => {
    const { template, ingress } = spec;
    const images = containersOf(template).flatMap((each) => containerImages(each.template));
    const uses: ResourceUse[] = [
      ...volumeUses(spec),
      ...valueMountsOf(template).map(({ kind, name }) => ({ kind, name })),
      ...backupSecretsOf(spec).map((name) => ({ kind: "secret", name, access: "backup" }) as const),
      ...ingress.flatMap(certificateSecretsOf).map((name) => ({ kind: "secret", name }) as const),
      ...networkUses(spec),
      ...images.map(
        (image) => ({ kind: "image", name: resolveTemplatedName(image, spec) }) as const,
      ),
      ...boundPorts(spec).map((port) => ({ kind: "port", name: formatPortClaim(port) }) as const),
      ...ingress.map(({ host, path }) => ({ kind: "host", name: host, access: path }) as const),
    ];
    return uses.map(normalizeResource);
  });
}

/** A borrowed exact path or fallback does not grant the prefix. */
export function routeUses({ rules }: RouteRecord): readonly ResourceUse[] {
  return rules.map(({ host, path, isExact, isFallback }) => ({
    kind: "host",
    name: host,
    access: `${path}${isExact ? " exact" : ""}${isFallback ? " fallback" : ""}`,
  }));
}

/** Returns the resource with its name in canonical form. */
export function normalizeResource<Named extends Resource>(resource: Named): Named {
  const { kind, name } = resource;
  if (name.includes("{{")) return resource;
  if (kind === "host" || kind === "dns")
    return { ...resource, name: name.toLowerCase().replace(/\.$/, "") };
  if (kind !== "image") return resource;
  // Docker and Podman find a local image under these prefixes too.
  const implied = /^(?:(?:index\.)?docker\.io\/|localhost\/)?(?:library\/)?/;
  return { ...resource, name: repositoryOf(name).replace(implied, "") };
}

/** The ports that a service may bind. The engine picks from a range again for each container. */
export function boundPorts({ ports, template }: ServiceSpec): readonly PortSpec[] {
  const onHost = containersOf(template)
    .flatMap((each) => each.template.hostPorts)
    .flatMap(({ among, ...port }) => [
      port,
      ...(among ? [{ ...port, published: among.first, count: among.last - among.first + 1 }] : []),
    ])
    .map((port) => ({ ...port, mode: "host" }) as const);
  return [...ports, ...onHost].filter(({ published }) => published !== undefined);
}

/** The volumes that a service defines as directories of the host. */
export function hostVolumesOf(spec: ServiceSpec): readonly string[] {
  return mountsOf(spec.template).flatMap((mount) =>
    mount.kind === "volume" && bindSourceOf(mount) !== undefined
      ? resolveTemplatedName(mount.source ?? "", spec)
      : [],
  );
}

function volumeUses(spec: ServiceSpec): readonly ResourceUse[] {
  const uses = (source: string, access: string | false): ResourceUse[] => {
    const isExternal = spec.volumes?.[source]?.isExternal === true;
    const read = { kind: "volume", name: resolveTemplatedName(source, spec), isExternal } as const;
    return access ? [read, { ...read, access }] : [read];
  };
  return [
    ...mountsOf(spec.template).flatMap(({ kind, source, readOnly, delivery }) =>
      kind === "volume" && source !== undefined
        ? uses(source, (!readOnly || delivery !== undefined) && "write")
        : [],
    ),
    ...Object.entries(spec.volumes ?? {}).flatMap(([source, settings]) => [
      ...uses(
        source,
        (settings.export ?? settings.backup ?? settings.coverage) !== undefined && "export",
      ),
      // Copies move the data and stop its writers, which a reader must not cause.
      ...(settings.replication ? uses(source, "write") : []),
    ]),
  ];
}

function networkUses(spec: ServiceSpec): readonly ResourceUse[] {
  // A pod has no DNS name of its own, and no namespace owns the network that all pods share.
  if (spec.template.sandbox)
    return [{ kind: "network", name: networkName(spec.namespace, defaultAttachment) }];
  const { attachments = [defaultAttachment], aliases = [] } = spec.network ?? {};
  const { hostname, engine, pod } = spec.template;
  const host = hostname && resolveTemplatedName(hostname, spec);
  const sidecars = pod?.others.filter(({ role }) => role === "companion") ?? [];
  const ownNames = [spec.name, pod?.main, ...sidecars.map(({ name }) => name)];
  const otherNames = [
    ...aliases,
    host,
    host && engine?.domainName && `${host}.${engine.domainName}`,
  ];
  return attachments.flatMap((attachment): ResourceUse[] => {
    const network = networkName(spec.namespace, attachment);
    const names = attachment.hidesName ? otherNames : [...ownNames, ...otherNames];
    return [
      { kind: "network", name: network, isExternal: attachment.isExternal === true },
      ...[...names, ...(attachment.aliases ?? [])].flatMap((name) =>
        name ? ({ kind: "dns", name: `${network}/${name}` } as const) : [],
      ),
    ];
  });
}
