import { isDatabase } from "../../../model/spec/database.ts";
import { defaultsToStopFirst } from "../../../model/spec/default-update-order.ts";
import { omitEmpty } from "../../../model/spec/diff/omit-defaults.ts";
import { balanceLocalities, balanceStrategies } from "../../../model/spec/limits.ts";
import type { Position, ServiceSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { compileUpdate } from "./compile-deploy.ts";
import { compileFailover } from "./compile-failover.ts";
import { compileRollback, compileRoomWait, compileStrategy } from "./compile-rollout.ts";

/**
 * Compiles how a service's tasks are replaced: on update, on rollback, and after a node failure.
 */
export function compileReplacement(
  section: Section,
  deploy: Section | undefined,
  {
    kind,
    template,
    position,
    diagnostics,
  }: {
    readonly kind: ServiceSpec["mode"]["kind"];
    /** The whole task's template. Exclusive resources in it make the update stop first. */
    readonly template: TaskTemplate;
    readonly position: Position;
    readonly diagnostics: Diagnostics;
  },
): Pick<ServiceSpec, "update" | "rollsBackDatabase" | "rollback" | "failover" | "balance"> {
  const failover = compileFailover(section, { kind, template, diagnostics });
  const declared = section.child("x-update")?.tree("strategy");
  const strategyName = declared?.kind === "scalar" ? declared.text : undefined;
  const stopsFirst = defaultsToStopFirst(template, failover, strategyName);
  const rolling = {
    ...compileUpdate(deploy, { stopsFirst }),
    ...compileRoomWait(deploy?.child("update_config"), template),
  };
  if (failover?.isFenced === true && rolling.order === "start-first") {
    const message = "a fenced service cannot run two tasks in one slot, even during an update";
    diagnostics.problem(deploy?.position ?? position, message, "write `order: stop-first`");
  }
  const strategy = compileStrategy(section, { update: rolling, kind, diagnostics });
  const rollback = compileRollback(deploy, rolling, template);
  if (template.networkMode === "host" && [rolling.order, rollback?.order].includes("start-first")) {
    const message =
      "with `network_mode: host`, a new task cannot bind the ports that the old one still holds";
    diagnostics.problem(deploy?.position ?? position, message, "write `order: stop-first`");
  }
  const rollsBackDatabase =
    deploy?.child("update_config")?.has("failure_action") &&
    rolling.failureAction === "rollback" &&
    !kind.endsWith("-job") &&
    isDatabase(template);
  return {
    update: { ...rolling, ...(strategy && { strategy }) },
    ...(rollsBackDatabase && { rollsBackDatabase }),
    ...(rollback && { rollback }),
    ...(failover && { failover }),
    ...compileBalance(section),
  };
}

/** Compiles `x-balance`, a service's load balancing options. */
function compileBalance(service: Section): Pick<ServiceSpec, "balance"> {
  const section = service.child("x-balance");
  if (section === undefined) return {};
  const balance = omitEmpty({
    strategy: section.choice("strategy", balanceStrategies),
    locality: section.choice("locality", balanceLocalities),
    preferLocal: section.number("prefer_local"),
    slowStartMs: section.durationMs("slow_start"),
    maxFails: section.integer("max_fails"),
    retryBudget: section.number("retry_budget"),
    isPerRequest: section.boolean("per_request"),
  });
  return Object.keys(balance).length === 0 ? {} : { balance };
}
