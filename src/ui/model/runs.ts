// Describes the runs and the schedule of a job.

import type { JobView, RunView } from "../../api/contract/index.ts";
import { pluralize } from "../../lib/index.ts";
import { formatDurationCompact } from "../../lib/units.ts";
import { missingValue, parseTimestamp } from "./formats.ts";
import type { Phrase, Tone } from "./status-labels.ts";

const tones: Readonly<Record<RunView["state"], Tone>> = {
  active: "plain",
  succeeded: "good",
  failed: "broken",
  skipped: "quiet",
  replaced: "quiet",
};

/** A retry is part of its run: `succeeded, 1 failed attempt`. */
export function describeRun({ state, failed }: RunView): Phrase {
  const result = state === "active" ? "running" : state;
  const isRetried = failed > (state === "failed" ? 1 : 0);
  const attempts = pluralize(failed, state === "failed" ? "attempt" : "failed attempt");
  return { text: isRetried ? `${result}, ${attempts}` : result, tone: tones[state] };
}

export function formatRunDuration({ state, startedAt, endedAt }: RunView, nowMs: number): string {
  if (state === "skipped") return missingValue;
  const endMs = endedAt === null ? nowMs : parseTimestamp(endedAt);
  return formatDurationCompact(endMs - parseTimestamp(startedAt));
}

export function describeSchedule({ schedule }: JobView): string | undefined {
  if (schedule === null) return undefined;
  if (schedule.cron === "") return "on request";
  const times = [schedule, ...(schedule.more ?? [])].map(
    (each) => `${each.cron} (${each.timezone})`,
  );
  return `${times.join(", ")}${schedule.isSuspended ? ", suspended" : ""}`;
}
