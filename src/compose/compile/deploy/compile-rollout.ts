// Compiles `deploy.rollback_config` and the rollout strategy in `x-update`.

import { reservesRoom } from "../../../model/spec/room-wait.ts";
import { defaultRollback } from "../../../model/spec/service-queries.ts";
import type {
  RolloutSpec,
  ServiceSpec,
  StrategySpec,
  TaskTemplate,
} from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { updateOrders } from "../../schema/deploy-keys.ts";
import { rollbackFailureActions, updateStrategies } from "../../schema/rollout-keys.ts";

/** Returns undefined if the rollback config equals the default. */
export function compileRollback(
  deploy: Section | undefined,
  update: RolloutSpec,
  template: TaskTemplate,
): RolloutSpec | undefined {
  const section = deploy?.child("rollback_config");
  if (section === undefined) return undefined;
  const defaults = defaultRollback(update);
  const { waitsForRoom } = section.has("order") ? compileRoomWait(section, template) : defaults;
  const declared: RolloutSpec = {
    parallelism: section.integer("parallelism") ?? defaults.parallelism,
    delayMs: section.durationMs("delay") ?? defaults.delayMs,
    order: section.choice("order", updateOrders) ?? defaults.order,
    monitorMs: section.durationMs("monitor") ?? defaults.monitorMs,
    failureAction:
      section.choice("failure_action", rollbackFailureActions) ?? defaults.failureAction,
    maxFailureRatio: section.number("max_failure_ratio") ?? defaults.maxFailureRatio,
    ...(waitsForRoom && { waitsForRoom }),
  };
  return JSON.stringify(declared) === JSON.stringify(defaults) ? undefined : declared;
}

/** Records a written `order: start-first` of `update_config` or `rollback_config`. */
export function compileRoomWait(
  section: Section | undefined,
  template: TaskTemplate,
): Pick<RolloutSpec, "waitsForRoom"> {
  const order = section?.tree("order");
  const isWritten = order?.kind === "scalar" && order.text === "start-first";
  return isWritten && reservesRoom(template) ? { waitsForRoom: true } : {};
}

type CanaryShare = Extract<StrategySpec, { readonly kind: "canary" }>["share"];

/** The keys of `x-update` that apply to only one strategy. */
const keysByStrategy = {
  rolling: [],
  "blue-green": ["keep"],
  canary: ["canary", "weight", "bake", "pause"],
} as const;

/** Compiles `x-update`. Undefined for the default, a rolling update. */
export function compileStrategy(
  service: Section,
  {
    update,
    kind,
    diagnostics,
  }: {
    readonly update: RolloutSpec;
    readonly kind: ServiceSpec["mode"]["kind"];
    readonly diagnostics: Diagnostics;
  },
): StrategySpec | undefined {
  const section = service.child("x-update");
  if (section === undefined) return undefined;
  const strategy = section.choice("strategy", updateStrategies);
  if (strategy === undefined) {
    if (!section.has("strategy")) section.reject("strategy", "`rolling`, `blue-green` or `canary`");
    return undefined;
  }
  if (kind === "replicated-job" || kind === "global-job") {
    const message = "a job has no rollout: each run uses the latest revision";
    diagnostics.problem(section.position, message, "remove `x-update`");
  }
  const keys: readonly string[] = keysByStrategy[strategy];
  for (const key of Object.values(keysByStrategy).flat()) {
    if (!section.has(key) || keys.includes(key)) continue;
    const message = `\`x-update.${key}\` does not apply to \`strategy: ${strategy}\``;
    diagnostics.problem(section.positionOf(key), message, `remove \`${key}\``);
  }
  if (strategy === "rolling") return undefined;
  if (strategy === "canary") {
    return {
      kind: "canary",
      share: compileShare(section),
      ...compileWeight(section),
      bakeMs: section.durationMs("bake") ?? 60_000,
      pauses: section.boolean("pause") ?? false,
    };
  }
  if (update.order === "stop-first") {
    diagnostics.problem(
      section.positionOf("strategy"),
      "`blue-green` runs old and new tasks side by side, but this service stops the old ones first",
      "remove `order: stop-first`, writable named volumes, `network_mode: host` and fixed ports in mode `host`, or use another strategy",
    );
  }
  return { kind: "blue-green", keepMs: section.durationMs("keep") ?? 300_000 };
}

function compileWeight(section: Section): { readonly weightPercent?: number } {
  const text = section.text("weight");
  if (text === undefined) return {};
  const weightPercent = Number(/^(\d{1,3}(?:\.\d{1,3})?)%$/.exec(text)?.[1]);
  if (weightPercent <= 100) return { weightPercent };
  section.reject("weight", "a percentage from `0%` to `100%`");
  return {};
}

function compileShare(section: Section): CanaryShare {
  const text = section.text("canary") ?? "1";
  const [, digits = "", percent] = /^(\d{1,5}(?:\.\d{1,3})?)(%)?$/.exec(text) ?? [];
  const number = Number(digits);
  if (digits !== "" && percent !== undefined && number > 0 && number <= 100) {
    return { kind: "percent", percent: number };
  }
  if (digits !== "" && percent === undefined && Number.isInteger(number) && number > 0) {
    return { kind: "count", count: number };
  }
  section.reject("canary", "a number of tasks such as `2`, or a percentage such as `10%`");
  return { kind: "count", count: 1 };
}
