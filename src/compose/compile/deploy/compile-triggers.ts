// Compiles the `triggers` of an entry of `jobs` to a schedule.

import { parseCron } from "../../../model/spec/cron.ts";
import { maxScheduleTimes } from "../../../model/spec/limits.ts";
import type { ScheduleSpec } from "../../../model/spec/service-spec.ts";
import { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import { checkCron } from "./compile-job.ts";

export function compileTriggers(job: Section): ScheduleSpec | undefined {
  const triggers = job.child("triggers");
  if (triggers === undefined) return undefined;
  const position = job.positionOf("triggers");
  if (job.has("x-schedule"))
    job.diagnostics.problem(
      position,
      "a job has `triggers` or `x-schedule`, not both",
      "remove one",
    );
  const times = triggers.items("schedule").map((item) => compileTime(triggers, item));
  const isManual = triggers.boolean("manual");
  if (times.length === 0 && isManual !== true) {
    const hint = "write `manual: true`, or add a `schedule`";
    job.diagnostics.problem(position, "these `triggers` never start the job", hint);
  }
  if (times.length > maxScheduleTimes)
    triggers.reject("schedule", `a list of at most ${maxScheduleTimes} times`, "combine some");
  const [first = { cron: "", timezone: "UTC" }, ...more] = times;
  return {
    ...first,
    overlap: "forbid",
    isSuspended: triggers.boolean("x-suspend") ?? false,
    ...(more.length > 0 && { more }),
    ...(isManual === false && { refusesManualRun: true }),
  };
}

function compileTime(triggers: Section, item: ReturnType<Section["items"]>[number]) {
  if (!(item instanceof Section)) {
    const parsed = parseCron(item.text);
    if (parsed.kind === "invalid") {
      const message = `\`${excerpt(item.text)}\` is not a schedule`;
      triggers.diagnostics.problem(item.position, message, parsed.message);
    }
    return { cron: item.text, timezone: "UTC" };
  }
  const time = { cron: item.text("cron") ?? "", timezone: item.text("timezone") ?? "UTC" };
  checkCron(item, time);
  return {
    ...time,
    ...(item.choice("concurrency", ["forbid", "queue"]) === "queue" && {
      queuesRun: true as const,
    }),
    ...(item.choice("missed_fires", ["one", "skip"]) === "skip" && { skipsMissed: true as const }),
  };
}

/** Such a job runs only by its triggers, so whatever depends on it would wait for those. */
export function refuseTriggeredDependencies(
  services: readonly { readonly name: string; readonly section: Section }[],
): void {
  const jobs = new Set(
    services.flatMap(({ name, section }) => (section.has("triggers") ? name : [])),
  );
  for (const { section } of jobs.size > 0 ? services : []) {
    for (const { name, position } of section.references("depends_on")) {
      if (!jobs.has(name)) continue;
      section.diagnostics.problem(
        position,
        `\`depends_on\` names the job \`${excerpt(name)}\`, which only its \`triggers\` start`,
        "move it to `services`, and wait for it with `condition: service_completed_successfully`",
      );
    }
  }
}
