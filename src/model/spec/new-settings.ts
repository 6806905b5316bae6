import { withoutDatabaseRollback } from "./database.ts";
import { withoutPublicPorts } from "./network/public-ports.ts";
import { withoutRestartRules } from "./restart-rules.ts";
import type { ServiceSpec } from "./service-spec.ts";

/** Removes the settings that the previous release rejects. It keeps its own behavior without them. */
export function withoutNewSettings(spec: ServiceSpec): ServiceSpec {
  return withoutRestartRules(
    withoutPublicPorts(withoutDeclinedFence(withoutDatabaseRollback(withoutDnsRoundRobin(spec)))),
  );
}

function withoutDeclinedFence(spec: ServiceSpec): ServiceSpec {
  if (spec.failover?.isUnfenced === undefined) return spec;
  const { failover, ...rest } = spec;
  const { isUnfenced: _declined, ...known } = failover;
  return Object.keys(known).length === 0 ? rest : { ...rest, failover: known };
}

function withoutDnsRoundRobin(spec: ServiceSpec): ServiceSpec {
  if (spec.network?.resolvesToTasks === undefined) return spec;
  const { network, ...rest } = spec;
  const { resolvesToTasks: _mode, ...known } = network;
  return Object.keys(known).length === 0 ? rest : { ...rest, network: known };
}
