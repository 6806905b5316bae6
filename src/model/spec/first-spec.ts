import { containersOf } from "./pod.ts";
import type { ServiceSpec } from "./service-spec.ts";
import { holdsSwarmTemplate } from "./templates/swarm-templates.ts";

/**
 * What version 0.1 knows of a service. It refuses any other field or word, so this outline never
 * changes: whatever is added to the schema is newer without anybody having to say so.
 * `true` is a value that is taken whole, a list the words that may stand there.
 */
type Outline = true | string[] | { readonly [field: string]: Outline };

function fields(plain: string, others: Readonly<Record<string, Outline>> = {}) {
  const whole = plain.split(/\s+/).map((name) => [name, true] as const);
  return { ...Object.fromEntries(whole), ...others };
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

/** A service as version 0.1 can read it, and what had to be left out: `template.mounts.subpath`. */
export function asFirstSpec(whole: ServiceSpec): {
  readonly spec: ServiceSpec;
  readonly newer: readonly string[];
} {
  const newer = new Set<string>();
  /** Undefined for what goes: a map with an unknown word goes as a whole. */
  function cut(value: unknown, outline: Outline | undefined, path: readonly string[]): unknown {
    if (outline === true || value === undefined) return value;
    if (outline === undefined || Array.isArray(outline)) {
      if (outline?.includes(String(value))) return value;
      newer.add(path.join("."));
      return undefined;
    }
    if (Array.isArray(value)) return value.flatMap((item) => cut(item, outline, path) ?? []);
    const entries = Object.entries(Object(value)).map(
      ([name, item]) => [name, cut(item, outline[name], [...path, name])] as const,
    );
    const isUnknown = entries.some(([name, item]) => Array.isArray(outline[name]) && !item);
    return isUnknown
      ? undefined
      : Object.fromEntries(entries.filter(([, item]) => item !== undefined));
  }
  return { spec: cut(whole, service, []) as ServiceSpec, newer: [...newer] };
}

/** The first setting that version 0.1 does not know, but for these, as the subject of a sentence. */
export function newerSetting(
  specs: readonly ServiceSpec[],
  isPassedOver: (path: string) => boolean = () => false,
): string | undefined {
  for (const spec of specs) {
    const path = asFirstSpec(spec).newer.find((each) => !isPassedOver(each)) ?? misread(spec);
    if (path !== undefined)
      return `The setting \`${path.replace(/^template\./, "")}\` of ${spec.name}`;
  }
  return undefined;
}

/** A field that version 0.1 knows, with a text that it would hand to the engine as it stands. */
function misread(spec: ServiceSpec): string | undefined {
  for (const { template } of containersOf(spec.template)) {
    if (holdsSwarmTemplate(template.hostname ?? "")) return "hostname";
    const volumes = template.mounts.filter(({ kind }) => kind === "volume");
    if (volumes.some(({ source = "" }) => holdsSwarmTemplate(source))) return "volumes";
    const shared = (["pid", "ipc"] as const).find((key) =>
      template.engine?.[key]?.startsWith("service:"),
    );
    if (shared !== undefined) return shared;
  }
  return undefined;
}

/** Without what version 0.1 accepted in a manifest and did not store, so that no upgrade holds it up. */
export function withoutStorageHints(spec: ServiceSpec): ServiceSpec {
  const { volumes = {}, requiredPaths: _paths, ...plain } = spec;
  return Object.values(volumes).some((care) => care.export !== undefined) ? spec : plain;
}
