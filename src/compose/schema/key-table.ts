// The table of all manifest keys, which drives the parser, the JSON Schema and the reference page.

import { xAutoscaleKeys } from "./autoscale-keys.ts";
import { xBalanceKeys } from "./balance-keys.ts";
import { buildKeys, buildSecretKeys } from "./build-keys.ts";
import { configKeys, fileReferenceKeys, secretKeys } from "./config-secret-keys.ts";
import {
  blkioKeys,
  blkioRateKeys,
  blkioWeightKeys,
  deviceKeys,
  loggingKeys,
  ulimitKeys,
} from "./container-keys.ts";
import {
  deployKeys,
  limitsKeys,
  placementKeys,
  preferenceKeys,
  reservationsKeys,
  resourcesKeys,
  restartPolicyKeys,
  scheduleKeys,
  triggerKeys,
  updateKeys,
  xJobKeys,
  xPlacementKeys,
  xScheduleKeys,
} from "./deploy-keys.ts";
import {
  deviceRequestKeys,
  discreteResourceKeys,
  genericResourceKeys,
} from "./device-request-keys.ts";
import { xFailoverKeys } from "./failover-keys.ts";
import { hookKeys, preDeployKeys, preStartKeys } from "./hook-keys.ts";
import {
  corsKeys,
  forwardAuthKeys,
  hstsKeys,
  ingressKeys,
  rateLimitKeys,
  redirectKeys,
} from "./ingress-keys.ts";
import {
  choice,
  noEffect,
  notYet,
  pairs,
  path,
  type SectionName,
  type SectionSchema,
  supported,
  text,
} from "./key-schema.ts";
import { attachmentKeys, networkKeys, xNetworkKeys } from "./network-keys.ts";
import { rollbackKeys, xUpdateKeys } from "./rollout-keys.ts";
import {
  behaviorChoices,
  bindKeys,
  daemonHealthcheckKeys,
  dependsOnKeys,
  envFileKeys,
  extendsKeys,
  healthcheckKeys,
  mountKeys,
  mountTmpfsKeys,
  mountVolumeKeys,
  portKeys,
  serviceKeys,
} from "./service-keys.ts";
import { modelsNote } from "./unsupported-keys.ts";
import {
  mountImageKeys,
  volumeKeys,
  xBackupKeys,
  xCopiesKeys,
  xExportKeys,
  xSnapshotsKeys,
} from "./volume-keys.ts";

const topKeys: SectionSchema = {
  name: supported(
    text,
    "shop",
    "The namespace of the services. Default: the name of the directory, else `default`.",
  ),
  services: supported(
    { kind: "named", section: "service" },
    "{web: {image: example/web}}",
    "The services by name. A name has at most 63 letters, digits, `.`, `_` and `-`, and starts with a letter or digit.",
  ),
  jobs: supported(
    { kind: "named", section: "service" },
    "{report: {image: example/report, triggers: {manual: true}}}",
    "The jobs by name, which only their `triggers` start. They have the keys of services, and share their names with them. They are retried only with a restart policy, and nothing can depend on them.",
  ),
  volumes: supported(
    { kind: "named", section: "volume" },
    "{data: {}}",
    "Volumes that outlive containers. A volume stays on its node, unless it is replicated or shared.",
  ),
  version: noEffect("Obsolete."),
  include: supported(
    { kind: "items", section: "include", shape: "PATH", isPath: true },
    "[./other.yaml]",
    "Other manifests whose services, networks, volumes, configs and secrets are added. Their paths are relative to their own directories. A file's `x-behavior` applies to its services, and its `x-context` and `x-ingress-from` to the project, unless that has its own.",
  ),
  "x-namespace": supported(
    text,
    "shop",
    "The same as `name`, for compatibility with tools that do not know `name`.",
  ),
  configs: supported(
    { kind: "named", section: "config" },
    "{motd: {content: hello}}",
    "Files that the cluster stores for containers, at most 2 MiB each. A change updates the services that use them.",
  ),
  models: notYet(modelsNote),
  networks: supported(
    { kind: "named", section: "network" },
    "{default: {internal: true}}",
    "Networks determine which services can reach each other. `default` need not be declared.",
  ),
  secrets: supported(
    { kind: "named", section: "secret" },
    "{motd: {environment: MOTD}}",
    "Like `configs`, but encrypted, and at most 500 KiB each.",
  ),
  "x-context": supported(
    text,
    "prod",
    "The name or id of the target cluster. In any other cluster, commands that read the file change nothing.",
  ),
  "x-behavior": supported(
    choice(behaviorChoices),
    "compose",
    "With `compose`, a service without `restart` is not restarted, and [a failing health check only reports](../how-to/update-a-service.md#keep-composes-behavior). Default `skein`, but `compose` for a migrated project.",
  ),
  "x-ingress-from": supported(
    choice(["traefik"]),
    "traefik",
    "Routes by [Traefik's labels](../how-to/migrate-from-compose.md#traefiks-labels), and disables the file's own Traefik service.",
  ),
  "x-external": supported(
    pairs,
    "{db: db.example.com}",
    "DNS names for hosts outside the cluster, visible to the namespace's services. Each maps to a host name or an IPv4 address.",
  ),
};

/** The legacy form `external: {name: …}`. */
const externalKeys: SectionSchema = {
  name: supported(text, "shared", "The same as `name` with `external: true`. Required."),
};

const includeKeys: SectionSchema = {
  path: supported(
    { kind: "texts", isPath: true },
    "./other.yaml",
    "The manifest, or a list of manifests to merge. Required.",
  ),
  project_directory: supported(
    path,
    "./elsewhere",
    "The base of its relative paths. Default: the manifest's directory.",
  ),
  env_file: supported(
    { kind: "texts", isPath: true },
    "./other.env",
    "Files with its interpolation variables. Default: `.env` in its directory.",
  ),
};

/**
 * Keys that may also be written with an `x-` prefix, so that older Compose tools accept the file.
 */
const extensionAliases: readonly (readonly [SectionName, string])[] = [
  ["service", "cgroup"],
  ["service", "uts"],
  ["service", "pull_policy"],
  ["service", "depends_on"],
  ["port", "app_protocol"],
  ["ingress", "app_protocol"],
  ["healthcheck", "start_interval"],
];

/** Returns the alias of such a key: `x-app-protocol` for `app_protocol`. */
export function extensionName(section: SectionName, key: string): string | undefined {
  const hasAlias = extensionAliases.some(([where, name]) => where === section && name === key);
  return hasAlias ? `x-${key.replaceAll("_", "-")}` : undefined;
}

function withExtensionAliases(
  sections: Readonly<Record<SectionName, SectionSchema>>,
): Readonly<Record<SectionName, SectionSchema>> {
  const table: Record<SectionName, SectionSchema> = { ...sections };
  for (const [section, key] of extensionAliases) {
    const schema = table[section][key];
    const name = extensionName(section, key);
    if (schema === undefined || name === undefined) continue;
    const note = `The same as \`${key}\`, for compatibility with tools that do not know that key.`;
    table[section] = { ...table[section], [name]: { ...schema, note } };
  }
  return table;
}

/** The schema of every key that a manifest may have, by section. */
export const keyTable: Readonly<Record<SectionName, SectionSchema>> = withExtensionAliases({
  top: topKeys,
  include: includeKeys,
  service: serviceKeys,
  extends: extendsKeys,
  build: buildKeys,
  build_secret: buildSecretKeys,
  env_file: envFileKeys,
  port: portKeys,
  mount: mountKeys,
  bind: bindKeys,
  mount_volume: mountVolumeKeys,
  mount_image: mountImageKeys,
  mount_tmpfs: mountTmpfsKeys,
  device: deviceKeys,
  ulimit: ulimitKeys,
  logging: loggingKeys,
  blkio_config: blkioKeys,
  blkio_weight: blkioWeightKeys,
  blkio_rate: blkioRateKeys,
  ingress: ingressKeys,
  redirect: redirectKeys,
  rate_limit: rateLimitKeys,
  hsts: hstsKeys,
  cors: corsKeys,
  forward_auth: forwardAuthKeys,
  healthcheck: healthcheckKeys,
  "x-healthcheck": daemonHealthcheckKeys,
  depends_on: dependsOnKeys,
  deploy: deployKeys,
  update_config: updateKeys,
  rollback_config: rollbackKeys,
  restart_policy: restartPolicyKeys,
  resources: resourcesKeys,
  limits: limitsKeys,
  reservations: reservationsKeys,
  device_request: deviceRequestKeys,
  generic_resource: genericResourceKeys,
  discrete_resource: discreteResourceKeys,
  hook: hookKeys,
  pre_start: preStartKeys,
  "x-pre_deploy": preDeployKeys,
  placement: placementKeys,
  preference: preferenceKeys,
  "x-placement": xPlacementKeys,
  "x-update": xUpdateKeys,
  "x-balance": xBalanceKeys,
  "x-autoscale": xAutoscaleKeys,
  "x-failover": xFailoverKeys,
  "x-schedule": xScheduleKeys,
  "x-job": xJobKeys,
  triggers: triggerKeys,
  schedule: scheduleKeys,
  "x-network": xNetworkKeys,
  network: networkKeys,
  attachment: attachmentKeys,
  external: externalKeys,
  volume: volumeKeys,
  "x-export": xExportKeys,
  "x-copies": xCopiesKeys,
  "x-snapshots": xSnapshotsKeys,
  "x-backup": xBackupKeys,
  value_use: fileReferenceKeys,
  config: configKeys,
  secret: secretKeys,
});
