import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import { defaultAttachment, networkName } from "../../model/spec/network/network-names.ts";
import type { NetworkAttachment } from "../../model/spec/network/network-spec.ts";
import type { Json, ServiceSpec } from "../../model/spec/service-spec.ts";

type Keys = Readonly<Record<string, Json>>;

/** Renders the networks of a namespace's services as the keys of one Compose file. */
export class NetworkRenderer {
  readonly #services: ReadonlyMap<string, ServiceSpec>;
  /** Manifest keys by {@link networkIdentity}. */
  readonly #keys = new Map<string, string>();
  readonly #declared = new Map<string, Keys>();

  constructor(namespace: string, services: readonly ServiceSpec[]) {
    this.#services = new Map(services.map((spec) => [spec.name, spec]));
    const all = services.flatMap(attachmentsOf);
    const subnets = new Map(
      all
        .filter((attachment) => attachment.subnet)
        .map((attachment) => [networkIdentity(attachment), attachment.subnet]),
    );
    for (const network of all) {
      if (this.#keys.has(networkIdentity(network))) continue;
      // Services from different files may use the same key for different networks.
      let { key } = network;
      while (this.#declared.has(key)) key += "-";
      this.#keys.set(networkIdentity(network), key);
      const { isExternal: external, isInternal: internal, labels } = network;
      const name = networkName(namespace, network);
      const isDefaultName = name === (external ? key : networkName(namespace, { key }));
      const subnet = subnets.get(networkIdentity(network));
      const ipam = subnet && { config: [{ subnet }] };
      this.#declared.set(
        key,
        omitEmpty({ name: isDefaultName ? undefined : name, external, internal, labels, ipam }),
      );
    }
  }

  renderTopLevel(): Keys {
    const declared = [...this.#declared].filter(
      ([key, keys]) => key !== defaultAttachment.key || Object.keys(keys).length > 0,
    );
    const externals = this.#services
      .values()
      .flatMap(({ network }) => Object.entries(network?.externals ?? {}));
    return omitEmpty({
      networks: Object.fromEntries(declared),
      "x-external": Object.fromEntries(externals),
    });
  }

  /** Renders the network keys of a service, or of its pod's main container. */
  renderService(spec: ServiceSpec): Keys {
    const { namespace, network, template } = spec;
    const allow = network?.allow?.map((name) =>
      name.includes("/") || this.#services.has(name) ? name : `${namespace}/${name}`,
    );
    return omitEmpty({
      network_mode: template.networkMode,
      networks: template.networkMode === undefined ? this.#renderAttachments(spec) : undefined,
      ...this.#renderLinks(spec),
      "x-network": allow && { allow },
    });
  }

  #renderAttachments(spec: ServiceSpec): Json | undefined {
    const attachments = attachmentsOf(spec);
    const keyOf = (attachment: NetworkAttachment) =>
      this.#keys.get(networkIdentity(attachment)) ?? attachment.key;
    if (attachments.some(({ aliases, address, hidesName }) => aliases ?? address ?? hidesName)) {
      return Object.fromEntries(
        attachments.map((attachment) => [
          keyOf(attachment),
          omitEmpty({
            aliases: attachment.aliases,
            ipv4_address: attachment.address,
            use_service_name_alias: attachment.hidesName && false,
          }),
        ]),
      );
    }
    const keys = attachments.map(keyOf);
    return keys.every((key) => key === defaultAttachment.key) ? undefined : keys;
  }

  /** `links` implies a dependency, so links without one are rendered as `external_links`. */
  #renderLinks({ network, dependsOn = [] }: ServiceSpec): Keys {
    const links: string[] = [];
    const others: string[] = [];
    for (const [alias, name] of Object.entries(network?.links ?? {})) {
      const target = this.#services.get(name);
      if (target !== undefined && dependsOn.some(({ service }) => service === name)) {
        links.push(`${target.template.pod?.main ?? name}:${alias}`);
      } else others.push(`${name}:${alias}`);
    }
    return { links, external_links: others };
  }
}

function attachmentsOf({ network, template }: ServiceSpec): readonly NetworkAttachment[] {
  return network?.attachments ?? (template.networkMode === undefined ? [defaultAttachment] : []);
}

function networkIdentity({ key, name, isInternal, isExternal, labels }: NetworkAttachment): string {
  return JSON.stringify([key, name, isInternal, isExternal, labels]);
}
