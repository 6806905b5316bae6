import { withoutDatabaseRollback } from "../../../model/spec/database.ts";
import { withoutPublicPorts } from "../../../model/spec/network/public-ports.ts";
import { withoutRestartRules } from "../../../model/spec/restart-rules.ts";
import type { ServiceSpec } from "../../../model/spec/service-spec.ts";

/** Removes the settings that 0.6 has added to the spec of an unchanged file. */
export function withoutSettingsOf06(spec: ServiceSpec): ServiceSpec {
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
