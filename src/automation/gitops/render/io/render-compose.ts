// Renders a Compose project. Every path that a deploy step reads is part of a service's digest, and
// digesting a path checks it.

import { dirname } from "node:path";
import { engineSocketPath } from "../../../../agent/runtime/io/docker/engine-socket.ts";
import type { DeployContext } from "../../../../api/client/deploy-context.ts";
import { checkTargetCluster } from "../../../../client/deploy/check-cluster.ts";
import { checkExternalVolumes } from "../../../../client/deploy/check-external-volumes.ts";
import { checkWriters } from "../../../../client/deploy/check-writers.ts";
import { listImages } from "../../../../client/deploy/images/built-images.ts";
import { uploadDependencies } from "../../../../client/deploy/prepare.ts";
import { createContentBudget } from "../../../../client/deploy/secrets/content-budget.ts";
import { toolEnvironment } from "../../../../lib/io/run-tool.ts";
import { systemClock } from "../../../../lib/io/system.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { withoutDatabaseRollback } from "../../../../model/spec/database.ts";
import {
  type FileSpec,
  isLocalMount,
  type Manifest,
  mountsOf,
  type ServiceSpec,
  unmountedSecretsOf,
  valueMountsOf,
} from "../../../../model/spec/index.ts";
import { withoutRestartRules } from "../../../../model/spec/restart-rules.ts";
import { maxValueBytes } from "../../../../model/spec/storage/stored-value-spec.ts";
import { type RenderedCompose, renderFailure } from "../rendered.ts";
import { checkPlaintext } from "./check-plaintext.ts";
import { joinPath, withPlace } from "./checkout.ts";
import { buildChangedImages, confineBuilds, digestBuilds } from "./compose-builds.ts";
import { loadCompose } from "./load-compose.ts";
import type { RenderContext } from "./render-context.ts";
import { sealConfigs, sealContainers } from "./seal-compose.ts";
import { detectSopsFormat } from "./sops.ts";

export async function renderCompose(outer: RenderContext): Promise<RenderedCompose> {
  const { files, manifest: parsed } = await loadCompose(outer);
  const context = { ...outer, directory: files.projectPath };
  const manifest = await readValues(context, confineBuilds(parsed, context.settings));
  // The input of a digest has a copy of the content for each use.
  const budget = createContentBudget(renderFailure);
  const describe = (file: FileSpec | undefined) => {
    if (file) budget.spend({ length: measureValue(file, files.environment) }, file.key);
    return [file, file && readValue(file, files.environment)];
  };
  const digests = digestBuilds(context, manifest.builds ?? [], (key) =>
    describe(manifest.secrets.find((each) => each.key === key)),
  );
  const mounts = listLocalMounts(context, manifest);
  const sealed = protectValues(context, manifest, files.environment);
  // Sealing is no input, so that it does not update a service that an earlier release has deployed.
  const services = manifest.services.map((spec, position) => {
    const inputs = [
      // Nor is this setting, which matters only to an update that has another cause.
      // The sync itself compares the restart rules.
      withoutRestartRules(withoutDatabaseRollback(spec)),
      listImages([spec]).map((image) => digests.get(image)),
      listValues(manifest, spec).map(describe),
      mounts
        .filter(({ service }) => service === spec.name)
        .map(({ real, digest }) => [
          digest,
          // How a path is synced depends on the services that write to it.
          mounts
            .filter((other) => !other.readOnly && overlaps(real, other.real))
            .map((other) => [other.service, other.real]),
        ]),
    ];
    return { spec: sealed.services[position] ?? spec, digest: context.digest(inputs) };
  });
  return {
    format: "compose",
    services,
    async prepare(caller, request) {
      const deploy = { ...caller, ...describeHost(context.checkout.root) };
      const only = sealed.services.filter(({ name }) => request.only.includes(name));
      const options = {
        ...request,
        files,
        only,
        digests,
        registryAuth: false,
        onConflict: "keep",
        // A source follows one branch, so an earlier value in it is a deliberate revert.
        revertSecrets: true,
      } as const;
      await checkTargetCluster(deploy, manifest.context);
      const built = await buildChangedImages(deploy, sealed, options);
      const { builds: _built, ...rest } = sealed;
      const stored = await uploadDependencies(
        deploy,
        { ...rest, services: built.services },
        options,
      );
      await checkWriters(deploy, stored.services, options);
      await checkExternalVolumes(deploy, stored.services);
      return { ...stored, images: built.images };
    },
  };
}

/** Seals the decrypted values that can be sealed, and checks that no others remain. */
function protectValues(
  context: RenderContext,
  manifest: Manifest,
  variables: Readonly<Record<string, string>>,
): Manifest {
  const { decryptor } = context;
  if (decryptor.plaintexts.size === 0) return manifest;
  const contentOf = (config: FileSpec) => {
    const { source } = config;
    if (source.kind === "file") return Buffer.from(source.read?.() ?? []).toString();
    return source.kind === "content" ? source.text : (readValue(config, variables) ?? "");
  };
  const isSecret = (config: FileSpec) => decryptor.mayReveal(contentOf(config));
  const sealed = sealContainers(sealConfigs(manifest, isSecret), decryptor);
  for (const spec of sealed.services) checkPlaintext(context, `service/${spec.name}`, spec);
  for (const config of sealed.configs)
    checkPlaintext(context, `config/${config.key}`, { content: contentOf(config) });
  return sealed;
}

/** `docker` gets the daemon's engine, but none of the node's logins or proxy settings. */
function describeHost(
  root: string,
): Pick<DeployContext, "workingDirectory" | "environment" | "now"> {
  return {
    workingDirectory: root,
    environment: {
      ...toolEnvironment(),
      HOME: dirname(root),
      DOCKER_HOST: `unix://${engineSocketPath(process.env["DOCKER_HOST"])}`,
    },
    now: () => systemClock.now(),
  };
}

function listValues(manifest: Manifest, spec: ServiceSpec): readonly FileSpec[] {
  return [...valueMountsOf(spec.template), ...unmountedSecretsOf(spec)].flatMap(({ kind, name }) =>
    kind === "login" ? [] : manifest[`${kind}s`].filter((each) => each.name === name),
  );
}

/** Reads the files of the secrets and configs that are in use, and drops the others. */
async function readValues(context: RenderContext, manifest: Manifest): Promise<Manifest> {
  const { decryptor, directory } = context;
  const ofBuilds = manifest.builds?.flatMap(({ keys }) => keys.secrets.map(({ source }) => source));
  const used = new Set([
    ...manifest.services.flatMap((spec) => listValues(manifest, spec)),
    ...manifest.secrets.filter(({ key }) => ofBuilds?.includes(key)),
  ]);
  const budget = createContentBudget(renderFailure);
  const readAll = (kind: "secret" | "config") =>
    Array.fromAsync(
      manifest[`${kind}s`].filter((file) => used.has(file)),
      async (file): Promise<FileSpec> => {
        if (file.source.kind !== "file") return file;
        const path = joinPath(directory, file.source.path);
        const place = `Cannot read the ${kind} \`${file.key}\``;
        const bytes =
          withPlace(place, () => decryptor.peek(path)) ?? (await decryptor.read(path, context));
        if (bytes.length > maxValueBytes[kind])
          throw renderFailure(
            `${place}: ${path} is larger than ${formatBytes(maxValueBytes[kind])}. Split it.`,
          );
        budget.spend({ length: bytes.length }, file.key);
        return { ...file, source: { ...file.source, read: () => bytes } };
      },
    );
  return { ...manifest, secrets: await readAll("secret"), configs: await readAll("config") };
}

function readValue({ source }: FileSpec, variables: Readonly<Record<string, string>>) {
  if (source.kind === "environment") return source.read?.() ?? variables[source.variable];
  return source.kind === "file" ? Buffer.from(source.read?.() ?? []).toString("base64") : undefined;
}

function measureValue(file: FileSpec, variables: Readonly<Record<string, string>>): number {
  const { source } = file;
  if (source.kind === "content") return source.text.length;
  const content = source.kind === "file" ? source.read?.() : readValue(file, variables);
  return content?.length ?? 0;
}

/** An absolute source is a host mount, on which admission decides. */
function listLocalMounts({ checkout, directory, warn }: RenderContext, { services }: Manifest) {
  return services.flatMap(({ name: service, template }) =>
    mountsOf(template)
      .filter(isLocalMount)
      .map(({ source = "", readOnly }) => {
        const path = joinPath(directory, source);
        const digest = withPlace(`Cannot mount ${source} in ${service}`, () =>
          checkout.digest(path),
        );
        if (checkout.kindOf(path) === "file" && detectSopsFormat(path, checkout.read(path)))
          warn(
            `${path} is mounted in ${service} without being decrypted; declare it under \`secrets\``,
          );
        return { service, readOnly, digest, real: checkout.resolve(path) };
      }),
  );
}

function overlaps(left: string, right: string): boolean {
  const contains = (outer: string, inner: string) =>
    outer === "." || `${inner}/`.startsWith(`${outer}/`);
  return contains(left, right) || contains(right, left);
}
