// Finds and strips the spec fields that release 0.1 does not support, for mixed-version clusters.

import { containersOf } from "./pod.ts";
import type { ServiceSpec } from "./service-spec.ts";
import { hasProtectedVolume } from "./storage/protection.ts";
import { hasSwarmTemplate } from "./templates/swarm-templates.ts";

/**
 * The fields that 0.1 accepts. It rejects any other field or enum value, so this outline is frozen,
 * and anything added to the schema automatically counts as newer. `true` accepts any value; a list
 * gives the allowed enum values.
 */
type Outline = true | string[] | { readonly [field: string]: Outline };

function fields(plain: string, others: Readonly<Record<string, Outline>> = {}) {
  const full = plain.split(/\s+/).map((name) => [name, true] as const);
  return { ...Object.fromEntries(full), ...others };
}

const amounts = fields("cpuMillis memoryBytes");
const port = fields("target published", {
  protocol: ["tcp", "udp"],
  mode: ["ingress", "host"],
  appProtocol: ["auto", "http", "tcp"],
});
const rollout = fields("parallelism delayMs order monitorMs failureAction maxFailureRatio");

const container = fields(
  `image entrypoint command environment workingDirectory user hostname labels exposedPorts init
  readOnlyRoot capAdd capDrop isHealthCheckDisabled stopSignal stopGracePeriodMs`,
  {
    hostPorts: port,
    mounts: fields("source target readOnly propagation noCopy sizeBytes mode", {
      kind: ["bind", "volume", "tmpfs"],
    }),
    healthCheck: fields(
      "intervalMs timeoutMs retries startPeriodMs startIntervalMs keepUnhealthy",
      {
        test: fields("argv port path", { kind: ["command", "http", "tcp"] }),
      },
    ),
    imageHealthTiming: fields("intervalMs timeoutMs retries startPeriodMs"),
    limits: amounts,
    reservations: amounts,
    restart: fields("condition delayMs maxAttempts windowMs"),
    engine: fields(`domainName dnsServers dnsOptions dnsSearch extraHosts groups ulimits sysctls
      devices deviceRules privileged securityOptions shmBytes tty openStdin ipc pid uts
      userNamespace cgroupNamespace cgroupParent ociRuntime cpuShares cpuPeriodMicros cpuQuotaMicros
      cpuRealtimePeriodMicros cpuRealtimeRuntimeMicros cpuSet memorySwapBytes memorySwappiness
      oomKillDisable oomScoreAdjustment pidsLimit blockWeight blockWeights blockReadBytes
      blockWriteBytes blockReads blockWrites logging storageOptions`),
    volumesFrom: fields("container readOnly"),
  },
);

const service = fields(
  "namespace name labels isStopped removedAtEnd extensions containerExtensions",
  {
    mode: fields("kind replicas completions parallelism retries"),
    schedule: fields("cron timezone overlap isSuspended"),
    template: fields("startsAttached", {
      ...container,
      pod: fields("main", { others: fields("name role startsAfterHealthy", container) }),
    }),
    ports: port,
    ingress: fields("host path port"),
    update: { ...rollout, strategy: fields("kind keepMs share bakeMs pauses") },
    rollback: rollout,
    placement: fields("maxReplicasPerNode preferences strategy priority", {
      constraints: fields("key value", { operator: ["==", "!=", "in"] }),
    }),
    failover: fields("afterMs reconnect isFenced"),
    dependsOn: fields("service condition isRequired restart"),
  },
);

/**
 * Strips a spec to what 0.1 can read, and lists the dropped paths, such as
 * `template.mounts.subpath`.
 */
export function toLegacySpec(full: ServiceSpec): {
  readonly spec: ServiceSpec;
  readonly newer: readonly string[];
} {
  const newer = new Set<string>();
  /**
   * Returns undefined for a dropped value. An object with an unknown enum value is dropped
   * entirely.
   */
  function strip(value: unknown, outline: Outline | undefined, path: readonly string[]): unknown {
    if (outline === true || value === undefined) return value;
    if (outline === undefined || Array.isArray(outline)) {
      if (outline?.includes(String(value))) return value;
      newer.add(path.join("."));
      return undefined;
    }
    if (Array.isArray(value)) return value.flatMap((item) => strip(item, outline, path) ?? []);
    const entries = Object.entries(Object(value)).map(
      ([name, item]) => [name, strip(item, outline[name], [...path, name])] as const,
    );
    const isUnknown = entries.some(([name, item]) => Array.isArray(outline[name]) && !item);
    return isUnknown
      ? undefined
      : Object.fromEntries(entries.filter(([, item]) => item !== undefined));
  }
  return { spec: strip(full, service, []) as ServiceSpec, newer: [...newer] };
}

/**
 * Names the first setting that 0.1 does not support and that is not ignored, as the subject of a
 * sentence.
 */
export function findNewerSetting(
  specs: readonly ServiceSpec[],
  isIgnored: (path: string) => boolean = () => false,
): string | undefined {
  for (const spec of specs) {
    const path =
      toLegacySpec(spec).newer.find((each) => !isIgnored(each)) ?? findMisinterpretedField(spec);
    if (path !== undefined)
      return `The setting \`${path.replace(/^template\./, "")}\` of ${spec.name}`;
  }
  return undefined;
}

/** Finds a field that 0.1 accepts, but whose value it would pass to the engine uninterpreted. */
function findMisinterpretedField(spec: ServiceSpec): string | undefined {
  for (const { template } of containersOf(spec.template)) {
    if (hasSwarmTemplate(template.hostname ?? "")) return "hostname";
    const volumes = template.mounts.filter(({ kind }) => kind === "volume");
    if (volumes.some(({ source = "" }) => hasSwarmTemplate(source))) return "volumes";
    const shared = (["pid", "ipc"] as const).find((key) =>
      template.engine?.[key]?.startsWith("service:"),
    );
    if (shared !== undefined) return shared;
  }
  return undefined;
}

/**
 * Drops the fields that 0.1 accepted in a manifest but did not store, so that they require no
 * upgrade.
 */
export function withoutStorageHints(spec: ServiceSpec): ServiceSpec {
  const { volumes = {}, requiredPaths: _paths, ...plain } = spec;
  const isExported = Object.values(volumes).some((options) => options.export !== undefined);
  return isExported || hasProtectedVolume(spec) ? spec : plain;
}
