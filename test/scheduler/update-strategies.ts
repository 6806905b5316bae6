import type { RolloutSpec, ServiceSpec } from "../../src/model/spec/index.ts";
import { serviceSpec } from "../builders.ts";

const base: RolloutSpec = { ...serviceSpec().update, failureAction: "rollback", monitorMs: 2_000 };
const fence = { afterMs: 30_000, isFenced: true } as const;
const share = { kind: "percent", percent: 30 } as const;
const canary = { kind: "canary", share, bakeMs: 8_000 } as const;

/** The update and failover settings that table-driven tests iterate over. */
export const updateStrategies: Readonly<
  Record<string, Pick<ServiceSpec, "update" | "failover" | "rollback">>
> = {
  "batch by batch": { update: { ...base, parallelism: 2 } },
  "stop-first": { update: { ...base, order: "stop-first" } },
  rollback_config: {
    update: base,
    rollback: { ...base, parallelism: 0, failureAction: "continue" },
  },
  "blue-green": { update: { ...base, strategy: { kind: "blue-green", keepMs: 20_000 } } },
  "blue-green, kept original": {
    update: { ...base, strategy: { kind: "blue-green", keepMs: 5_000 } },
    failover: { afterMs: 2_000, reconnect: "keep-original" },
  },
  canary: { update: { ...base, strategy: { ...canary, pauses: false } } },
  "canary that pauses": { update: { ...base, strategy: { ...canary, pauses: true } } },
  fenced: { update: { ...base, order: "stop-first" }, failover: fence },
  "kept original": { update: base, failover: { afterMs: 2_000, reconnect: "keep-original" } },
};
