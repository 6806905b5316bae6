import { defaultsToStopFirst } from "../../../model/spec/default-update-order.ts";
import { containersOf, isJobMode, mountsOf, type ServiceSpec } from "../../../model/spec/index.ts";
import { mountsAsWritten } from "../../../model/spec/storage/local-mounts.ts";
import { findDirectIoRemedy } from "../protection/direct-io.ts";
import type { ChangedDefault } from "./changed-default.ts";
import { finishedWorkDefaults } from "./finished-work.ts";
import { portDefaults } from "./ports.ts";
import { routeDefaults } from "./routes.ts";

export const changedDefaults: readonly ChangedDefault[] = [
  ...portDefaults,
  ...routeDefaults,
  ...finishedWorkDefaults,
  {
    when: "deploy",
    change:
      "Before Linux 6.15 or 6.12.77, a database that writes to a pool with direct I/O gets no new containers until that is turned off, as with `--innodb-flush-method=fsync`.",
    hasOldDefault: usesDirectIoInPool,
  },
  {
    when: "deploy",
    change: "A service that only reads its volumes is updated start-first.",
    remedy: "write `deploy.update_config.order: stop-first`",
    hasOldDefault: (spec) => spec.update.order === "stop-first" && onlyReadsVolumes(spec),
    hasNewDefault: (spec) => spec.update.order === "start-first",
  },
];

function isCompose({ template }: ServiceSpec): boolean {
  return template.sandbox === undefined;
}

function usesDirectIoInPool({ template, volumes = {} }: ServiceSpec): boolean {
  const hasPool = Object.values(volumes).some(({ replication }) => replication !== undefined);
  return hasPool && containersOf(template).some((each) => findDirectIoRemedy(each.template));
}

export function onlyReadsVolumes(spec: ServiceSpec): boolean {
  const { mode, template, failover } = spec;
  if (!isCompose(spec) || isJobMode(mode) || defaultsToStopFirst(template, failover)) return false;
  return mountsAsWritten(mountsOf(template)).some(
    ({ kind, source }) => kind === "volume" && source !== undefined,
  );
}
