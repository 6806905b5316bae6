// Translates a Compose `build` section into a `docker build` command.

import { isAbsolute, resolve } from "node:path";
import { DeployError } from "../../../api/client/deploy-context.ts";
import { type BuildSpec, isLocalContext, parseServiceContext } from "../../../model/spec/index.ts";
import type { DockerCommand } from "./docker-command.ts";

export type BuildEnvironment = {
  readonly hasBuildx: boolean;
  /** The target platform. Defaults to the engine's. */
  readonly platform: string | undefined;
  /** Makes a path absolute, so that it cannot be mistaken for a flag. */
  readonly resolvePath: (path: string) => string;
  readonly imageOf: (service: string) => string;
  readonly resolveSecret: (key: string) => { readonly path: string } | { readonly value: string };
};

/** Returns the arguments, input and environment of the command. */
export function toDockerBuildCommand(
  { service, image, keys }: BuildSpec,
  environment: BuildEnvironment,
): DockerCommand {
  const { hasBuildx, resolvePath } = environment;
  const buildxKey = (["additional_contexts", "entitlements", "no_cache_filter"] as const).find(
    (key) => Object.keys(keys[key]).length > 0,
  );
  if (!hasBuildx && buildxKey !== undefined) {
    throw new DeployError(
      "failed",
      `Cannot build ${service}: \`${buildxKey}\` requires the Docker buildx plugin. Install it on this host.`,
    );
  }
  const resolveContext = (text: string) => {
    const base = parseServiceContext(text);
    if (base !== undefined) return `docker-image://${environment.imageOf(base)}`;
    return isLocalContext(text) ? resolvePath(text) : text;
  };
  const context = resolveContext(keys.context);
  const file =
    keys.dockerfile && isAbsolute(context) ? resolve(context, keys.dockerfile) : keys.dockerfile;
  const { secrets, variables } = buildSecretFlags(keys, environment);
  const flags = {
    tag: [image, ...keys.tags],
    file: keys.dockerfile_inline === undefined ? file : "-",
    "build-arg": pairs(keys.args, String),
    label: pairs(keys.labels, String),
    target: keys.target,
    platform: environment.platform,
    pull: keys.pull,
    "no-cache": keys.no_cache,
    "cache-from": keys.cache_from,
    secret: secrets,
    ssh: keys.ssh.map((each) => each.replace(/(?<==).*/s, resolvePath)),
    network: keys.network,
    "add-host": keys.extra_hosts,
    "shm-size": keys.shm_size,
    ulimit: pairs(keys.ulimits, ({ soft, hard }) => `${soft}:${hard}`),
    isolation: keys.isolation,
    ...(hasBuildx
      ? {
          // A containerized builder would otherwise not export the image to the engine.
          load: true,
          "build-context": pairs(keys.additional_contexts, resolveContext),
          "no-cache-filter": keys.no_cache_filter,
          "cache-to": keys.cache_to,
          allow: keys.entitlements,
          provenance: keys.provenance,
          sbom: keys.sbom,
        }
      : { "force-rm": true }),
  };
  const args = Object.entries(flags).flatMap(([flag, values]) =>
    [values ?? []].flat().map((value) => `--${flag}=${value}`),
  );
  // Docker CLIs before version 23 include BuildKit, but use it only on request.
  const needsBuildKit = secrets.length + keys.ssh.length > 0;
  return {
    args: [...(hasBuildx ? ["buildx"] : []), "build", ...args, context],
    input: keys.dockerfile_inline,
    variables: { ...variables, ...(needsBuildKit && { DOCKER_BUILDKIT: "1" }) },
  };
}

/**
 * Passes secret values in the environment, because arguments are visible to every user of the host.
 */
function buildSecretFlags(keys: BuildSpec["keys"], { resolveSecret }: BuildEnvironment) {
  const variables: Record<string, string> = {};
  const quote = (text: string) => `"${text.replaceAll('"', '""')}"`;
  const secrets = keys.secrets.map(({ source, target }, index) => {
    const secret = resolveSecret(source);
    const variable = `SKEIN_BUILD_SECRET_${index}`;
    if ("value" in secret) variables[variable] = secret.value;
    return [`id=${target}`, "path" in secret ? `src=${secret.path}` : `env=${variable}`]
      .map(quote)
      .join(",");
  });
  return { secrets, variables };
}

function pairs<Value>(
  values: Readonly<Record<string, Value>>,
  show: (value: Value) => string,
): string[] {
  return Object.entries(values).map(([name, value]) => `${name}=${show(value)}`);
}
