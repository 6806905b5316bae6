// Renders configs and secrets as Compose keys.

import { omitDefault, omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import type { FileSpec, Json, Manifest } from "../../model/spec/service-spec.ts";
import {
  resolveValueTarget,
  unmountedSecretsOf,
  valueMountsOf,
} from "../../model/spec/storage/stored-value-mounts.ts";
import type { ValueMount } from "../../model/spec/storage/stored-value-spec.ts";
import type { DeclaredFiles } from "../compile/storage/compile-files.ts";

type Keys = Record<string, Json>;

/** Lists the configs and secrets in use. Those that only the cluster has become external. */
export function filesToRender(
  manifest: Pick<Manifest, "services" | "builds"> & Partial<DeclaredFiles>,
): DeclaredFiles {
  const buildSecrets = manifest.builds?.flatMap(({ keys }) =>
    keys.secrets.map(({ source }) => source),
  );
  const uses = [
    ...manifest.services.flatMap(({ template }) => valueMountsOf(template)),
    ...manifest.services.flatMap(unmountedSecretsOf),
    ...(manifest.secrets ?? [])
      .filter(({ key }) => buildSecrets?.includes(key))
      .map(({ name }) => ({ kind: "secret", name })),
  ];
  const used = (kind: ValueMount["kind"]) =>
    [...new Set(uses.filter((use) => use.kind === kind).map(({ name }) => name))]
      .sort()
      .map((name): FileSpec => {
        const declared = manifest[`${kind}s`]?.find((each) => each.name === name);
        return declared ?? { key: name, name, source: { kind: "external" } };
      });
  return { configs: used("config"), secrets: used("secret") };
}

/** Renders the top-level `configs` and `secrets`. */
export function renderFiles({ configs, secrets }: DeclaredFiles, namespace: string): Keys {
  const render = (files: readonly FileSpec[]) =>
    Object.fromEntries(files.map((file) => [file.key, renderFile(file, namespace)]));
  return omitEmpty({ configs: render(configs), secrets: render(secrets) });
}

function renderFile({ key, name, source, labels, isTemplate }: FileSpec, namespace: string): Keys {
  return omitEmpty({
    ...(source.kind === "file" && { file: source.path }),
    ...(source.kind === "environment" && { environment: source.variable }),
    ...(source.kind === "content" && { content: source.text }),
    ...(source.kind === "external" && { external: true }),
    name: omitDefault(name, source.kind === "external" ? key : `${namespace}_${key}`),
    labels,
    template_driver: isTemplate && "golang",
  });
}

/** Renders the `configs` and `secrets` of one container. */
export function renderFileReferences(uses: readonly ValueMount[], files: DeclaredFiles): Keys {
  const render = ({ kind, name, target, mode, uid, gid }: ValueMount) => {
    const source = files[`${kind}s`].find((each) => each.name === name)?.key ?? name;
    const owner = { uid: uid?.toString(), gid: gid?.toString() };
    return omitEmpty({
      source,
      target: omitDefault(target, resolveValueTarget(kind, source)),
      ...owner,
      mode,
    });
  };
  const { config, secret } = Object.groupBy(uses, ({ kind }) => kind);
  return omitEmpty({ configs: config?.map(render), secrets: secret?.map(render) });
}
