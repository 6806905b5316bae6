// Renders a spec's rollout and failover settings as Compose keys, omitting defaults.

import { durationLiteral } from "../../../lib/units.ts";
import { stopsFirst } from "../exclusive.ts";
import { usualRollback } from "../service-queries.ts";
import type { Json, ServiceSpec } from "../service-spec.ts";
import { present, unless } from "./render-values.ts";

type Keys = Readonly<Record<string, Json>>;

/** `deploy.update_config` */
export function renderUpdate({ update, template, failover }: ServiceSpec): Keys {
  const order = stopsFirst(template, failover, update.strategy?.kind)
    ? "stop-first"
    : "start-first";
  return present({
    parallelism: unless(update.parallelism, 1),
    delay: unless(update.delayMs, 0, durationLiteral),
    order: unless(update.order, order),
    monitor: unless(update.monitorMs, 5_000, durationLiteral),
    failure_action: unless(update.failureAction, "rollback"),
    max_failure_ratio: unless(update.maxFailureRatio, 0),
  });
}

/** `deploy.rollback_config` */
export function renderRollback({ update, rollback }: ServiceSpec): Keys {
  if (rollback === undefined) return {};
  const usual = usualRollback(update);
  return present({
    parallelism: unless(rollback.parallelism, usual.parallelism),
    delay: unless(rollback.delayMs, usual.delayMs, durationLiteral),
    order: unless(rollback.order, usual.order),
    monitor: unless(rollback.monitorMs, usual.monitorMs, durationLiteral),
    failure_action: unless(rollback.failureAction, usual.failureAction),
    max_failure_ratio: unless(rollback.maxFailureRatio, usual.maxFailureRatio),
  });
}

/** `x-update` */
export function renderStrategy({ update: { strategy } }: ServiceSpec): Keys {
  if (strategy === undefined) return {};
  if (strategy.kind === "blue-green") {
    return present({
      strategy: strategy.kind,
      keep: unless(strategy.keepMs, 300_000, durationLiteral),
    });
  }
  const { share, weightPercent, bakeMs, pauses } = strategy;
  const text = share.kind === "count" ? String(share.count) : `${share.percent}%`;
  return present({
    strategy: strategy.kind,
    canary: unless(text, "1"),
    weight: weightPercent === undefined ? undefined : `${weightPercent}%`,
    bake: unless(bakeMs, 60_000, durationLiteral),
    pause: pauses || undefined,
  });
}

/** `x-failover` */
export function renderFailover({ failover }: ServiceSpec): Keys {
  if (failover === undefined) return {};
  return present({
    after: failover.afterMs === undefined ? undefined : durationLiteral(failover.afterMs),
    reconnect: failover.reconnect,
    fence: failover.isFenced,
  });
}
