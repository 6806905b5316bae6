import type { EngineOptions } from "../../../../../model/spec/index.ts";

/** The engine's usual driver; it keeps a container's whole output unless it is told otherwise. */
const fileDriver = "json-file";

export type LogLimits = Readonly<Record<string, string>>;

const usualLimits: LogLimits = { "max-size": "10m", "max-file": "3" };

/**
 * The limits that containers need, by how the engine has set up one that was asked for without any:
 * another driver has its own, and an engine may have been told some.
 */
export function neededLimits(
  logConfig:
    | { readonly Type?: string; readonly Config?: Readonly<Record<string, string>> | null }
    | undefined,
): LogLimits {
  const isEndless = logConfig?.Type === fileDriver && logConfig.Config?.["max-size"] === undefined;
  return isEndless ? usualLimits : {};
}

/** What a manifest says of the log counts for more. */
export function withLogLimits(logging: EngineOptions["logging"], limits: LogLimits) {
  const { driver = "", options = {} } = logging ?? {};
  if (Object.keys(limits).length === 0 || (driver !== "" && driver !== fileDriver)) return {};
  return { LogConfig: { Type: fileDriver, Config: { ...limits, ...options } } };
}
