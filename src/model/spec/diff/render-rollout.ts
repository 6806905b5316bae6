// Renders a spec's rollout and failover settings as Compose keys, omitting defaults.

import { durationLiteral } from "../../../lib/units.ts";
import { defaultsToStopFirst } from "../default-update-order.ts";
import { defaultRollback } from "../service-queries.ts";
import type { Json, ServiceSpec } from "../service-spec.ts";
import { omitDefault, omitEmpty } from "./omit-defaults.ts";

type Keys = Readonly<Record<string, Json>>;

/** `deploy.update_config` */
export function renderUpdate(spec: ServiceSpec): Keys {
  const { update, template, failover, rollsBackDatabase } = spec;
  const order = defaultsToStopFirst(template, failover, update.strategy?.kind)
    ? "stop-first"
    : "start-first";
  return omitEmpty({
    parallelism: omitDefault(update.parallelism, 1),
    delay: omitDefault(update.delayMs, 0, durationLiteral),
    order: update.waitsForRoom ? update.order : omitDefault(update.order, order),
    monitor: omitDefault(update.monitorMs, 5_000, durationLiteral),
    failure_action: rollsBackDatabase
      ? update.failureAction
      : omitDefault(update.failureAction, "rollback"),
    max_failure_ratio: omitDefault(update.maxFailureRatio, 0),
  });
}

/** `deploy.rollback_config` */
export function renderRollback({ update, rollback }: ServiceSpec): Keys {
  if (rollback === undefined) return {};
  const defaults = defaultRollback(update);
  const asksForStartFirst = rollback.waitsForRoom && !defaults.waitsForRoom;
  return omitEmpty({
    parallelism: omitDefault(rollback.parallelism, defaults.parallelism),
    delay: omitDefault(rollback.delayMs, defaults.delayMs, durationLiteral),
    order: asksForStartFirst ? rollback.order : omitDefault(rollback.order, defaults.order),
    monitor: omitDefault(rollback.monitorMs, defaults.monitorMs, durationLiteral),
    failure_action: omitDefault(rollback.failureAction, defaults.failureAction),
    max_failure_ratio: omitDefault(rollback.maxFailureRatio, defaults.maxFailureRatio),
  });
}

/** `x-update` */
export function renderStrategy({ update: { strategy } }: ServiceSpec): Keys {
  if (strategy === undefined) return {};
  if (strategy.kind === "blue-green") {
    return omitEmpty({
      strategy: strategy.kind,
      keep: omitDefault(strategy.keepMs, 300_000, durationLiteral),
    });
  }
  const { share, weightPercent, bakeMs, pauses } = strategy;
  const text = share.kind === "count" ? String(share.count) : `${share.percent}%`;
  return omitEmpty({
    strategy: strategy.kind,
    canary: omitDefault(text, "1"),
    weight: weightPercent === undefined ? undefined : `${weightPercent}%`,
    bake: omitDefault(bakeMs, 60_000, durationLiteral),
    pause: pauses || undefined,
  });
}

/** `x-failover` */
export function renderFailover({ failover }: ServiceSpec): Keys {
  if (failover === undefined) return {};
  return omitEmpty({
    after: failover.afterMs === undefined ? undefined : durationLiteral(failover.afterMs),
    reconnect: failover.reconnect,
    fence: failover.isUnfenced ? false : failover.isFenced,
  });
}
