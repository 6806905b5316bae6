// Compiles and renders `x-autoscale`.

import { durationLiteral } from "../../../lib/units.ts";
import type { AutoscaleSpec } from "../../../model/spec/autoscale-spec.ts";
import { omitDefault, omitEmpty } from "../../../model/spec/diff/omit-defaults.ts";
import {
  maxCpuPercent,
  maxHoldMs,
  maxWindowMs,
  minAutoscaleMs,
} from "../../../model/spec/limits.ts";
import { findProxyBypass } from "../../../model/spec/service-queries.ts";
import type { Json, ServiceSpec } from "../../../model/spec/service-spec.ts";
import type { Section } from "../../load/section.ts";

const defaults = { min: 1, windowMs: 10_000, idleMs: 300_000, holdMs: 30_000 };
const defaultCooldownMs = (windowMs: number) => Math.max(60_000, windowMs);

type Scaled = Pick<ServiceSpec, "mode" | "template">;

export function compileAutoscale(service: Section, scaled: Scaled): Pick<ServiceSpec, "autoscale"> {
  const section = service.child("x-autoscale");
  if (section === undefined) return {};
  const min = section.integer("min") ?? defaults.min;
  const cpuPercent = readPercent(section);
  const concurrency = section.integer("concurrency");
  const windowMs = readDuration(section, "window", maxWindowMs) ?? defaults.windowMs;
  const autoscale: AutoscaleSpec = {
    min,
    max: section.integer("max") ?? Math.max(1, min),
    ...(cpuPercent !== undefined && { cpuPercent }),
    ...(concurrency !== undefined && { concurrency }),
    windowMs,
    cooldownMs: readDuration(section, "cooldown", maxWindowMs) ?? defaultCooldownMs(windowMs),
    idleMs: readDuration(section, "idle", Number.POSITIVE_INFINITY) ?? defaults.idleMs,
    holdMs: readDuration(section, "hold", maxHoldMs) ?? defaults.holdMs,
  };
  checkKeys(section, autoscale);
  checkService(section, autoscale, scaled);
  return { autoscale };
}

function readPercent(section: Section): number | undefined {
  const text = section.text("cpu");
  if (text === undefined) return undefined;
  const percent = Number(/^(\d+) ?%?$/.exec(text)?.[1]);
  if (percent >= 1 && percent <= maxCpuPercent) return percent;
  section.reject("cpu", `a percentage from 1% to ${maxCpuPercent}%`, "write one such as `50%`");
  return undefined;
}

function readDuration(section: Section, key: string, maxMs: number): number | undefined {
  const ms = section.durationMs(key);
  if (ms === undefined || (ms >= minAutoscaleMs && ms <= maxMs)) return ms;
  section.reject(
    key,
    ms > maxMs
      ? `at most ${durationLiteral(maxMs)}`
      : `at least ${durationLiteral(minAutoscaleMs)}`,
  );
  return undefined;
}

function checkKeys(section: Section, { min, max, windowMs, cooldownMs }: AutoscaleSpec): void {
  const { diagnostics, position } = section;
  if (!section.has("max")) {
    diagnostics.problem(
      position,
      "`x-autoscale` has no `max`",
      "set the maximum number of replicas",
    );
  }
  if (max < min) section.reject("max", `at least \`min\`, ${min}`);
  if (cooldownMs < windowMs)
    section.reject("cooldown", `at least \`window\`, ${durationLiteral(windowMs)}`);
  if (max > Math.max(1, min) && !section.has("cpu") && !section.has("concurrency")) {
    diagnostics.problem(
      position,
      "`x-autoscale` has no metric to scale by",
      "add `cpu: 50%`, `concurrency: 20`, or both",
    );
  }
  for (const key of ["idle", "hold"]) {
    if (min === 0 || !section.has(key)) continue;
    const message = `\`x-autoscale.${key}\` has no effect unless the service scales to zero`;
    diagnostics.notice(section.positionOf(key), message, "write `min: 0`");
  }
}

function checkService(
  section: Section,
  { min, concurrency }: AutoscaleSpec,
  { mode, template }: Scaled,
): void {
  const { diagnostics } = section;
  if (mode.kind !== "replicated") {
    const message = `a service in mode \`${mode.kind}\` cannot be scaled`;
    diagnostics.problem(section.position, message, "remove `x-autoscale`");
  }
  const bypass = findProxyBypass(template);
  if (bypass === undefined) return;
  if (min === 0) {
    const message = `with ${bypass}, requests bypass the proxy, so they cannot wake the service`;
    diagnostics.problem(section.positionOf("min"), message, "write `min: 1`");
  }
  if (concurrency !== undefined) {
    const message = `with ${bypass}, requests bypass the proxy, so concurrency cannot be measured`;
    diagnostics.problem(section.positionOf("concurrency"), message, "scale by `cpu`");
  }
}

export function renderAutoscale({ autoscale }: ServiceSpec): Readonly<Record<string, Json>> {
  if (autoscale === undefined) return {};
  const { min, max, cpuPercent, concurrency, windowMs, cooldownMs, idleMs, holdMs } = autoscale;
  return omitEmpty({
    min,
    max,
    cpu: cpuPercent && `${cpuPercent}%`,
    concurrency,
    window: omitDefault(windowMs, defaults.windowMs, durationLiteral),
    cooldown: omitDefault(cooldownMs, defaultCooldownMs(windowMs), durationLiteral),
    idle: omitDefault(idleMs, defaults.idleMs, durationLiteral),
    hold: omitDefault(holdMs, defaults.holdMs, durationLiteral),
  });
}
