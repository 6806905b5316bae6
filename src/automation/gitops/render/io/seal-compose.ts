// Moves the decrypted values of a Compose project into secrets.

import {
  sealedSettingsTarget,
  sealSettings,
} from "../../../../features/secrets/sealed-settings.ts";
import {
  type FileSpec,
  type Manifest,
  mapValueMounts,
  type ServiceSpec,
  type TaskTemplate,
} from "../../../../model/spec/index.ts";
import { sealedSuffix } from "../rendered.ts";
import type { Decryptor } from "./sops.ts";

type Container = Pick<TaskTemplate, "environment" | "entrypoint" | "command" | "values">;

/** A config is stored unencrypted, so one with a decrypted value becomes a secret at its target. */
export function sealConfigs(manifest: Manifest, isSecret: (config: FileSpec) => boolean): Manifest {
  const { sealed = [], plain = [] } = Object.groupBy(manifest.configs, (config) =>
    isSecret(config) ? "sealed" : "plain",
  );
  const names = new Set(sealed.map(({ name }) => name));
  const rename = (name: string) => `${name}.config${sealedSuffix}`;
  return {
    ...manifest,
    configs: plain,
    secrets: [
      ...manifest.secrets,
      ...sealed.map((config) => ({
        ...config,
        key: rename(config.key),
        name: rename(config.name),
      })),
    ],
    services: manifest.services.map((spec) =>
      mapValueMounts(spec, (mount) =>
        mount.kind === "config" && names.has(mount.name)
          ? { ...mount, kind: "secret", name: rename(mount.name) }
          : mount,
      ),
    ),
  };
}

/** Gives each container whose variables or arguments have decrypted values a secret for them. */
export function sealContainers(manifest: Manifest, decryptor: Decryptor): Manifest {
  const secrets = [...manifest.secrets];
  const seal = <Given extends Container>(container: Given, owner: string): Given => {
    const sealed = sealSettings(container, (text) => decryptor.mayReveal(text));
    if (sealed === undefined) return container;
    const key = `${owner}${sealedSuffix}`;
    const name = `${manifest.namespace}_${key}`;
    secrets.push({ key, name, source: { kind: "file", path: key, read: () => sealed.content } });
    const mount = { kind: "secret", name, target: sealedSettingsTarget };
    return { ...container, ...sealed.settings, values: [...(container.values ?? []), mount] };
  };
  const services = manifest.services.map((spec): ServiceSpec => {
    const template = seal(spec.template, spec.name);
    if (template.pod === undefined) return { ...spec, template };
    const others = template.pod.others.map((other) => seal(other, `${spec.name}.${other.name}`));
    return { ...spec, template: { ...template, pod: { ...template.pod, others } } };
  });
  return { ...manifest, services, secrets };
}
