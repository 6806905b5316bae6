// Adds log rotation to containers whose logs would otherwise grow without limit.

import type { EngineOptions } from "../../../../../model/spec/index.ts";

/** Docker's default driver, which does not rotate unless configured to. */
const fileDriver = "json-file";

export type LogLimits = Readonly<Record<string, string>>;

const defaultLimits: LogLimits = { "max-size": "10m", "max-file": "3" };

/**
 * Returns the limits to add, given the log configuration of a container created without any. Other
 * drivers and the engine's configuration may already set limits.
 */
export function requiredLogLimits(
  logConfig:
    | { readonly Type?: string; readonly Config?: Readonly<Record<string, string>> | null }
    | undefined,
): LogLimits {
  const isUnbounded =
    logConfig?.Type === fileDriver && logConfig.Config?.["max-size"] === undefined;
  return isUnbounded ? defaultLimits : {};
}

/** Merges the limits with the manifest's logging options, which take precedence. */
export function withLogLimits(logging: EngineOptions["logging"], limits: LogLimits) {
  const { driver = "", options = {} } = logging ?? {};
  if (Object.keys(limits).length === 0 || (driver !== "" && driver !== fileDriver)) return {};
  return { LogConfig: { Type: fileDriver, Config: { ...limits, ...options } } };
}
