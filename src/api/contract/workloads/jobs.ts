// API contract for triggering jobs and suspending their schedules.

import { z } from "zod";
import { committedSchema } from "../common/changes.ts";
import { serviceParams } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

export const triggeredSchema = z.object({ index: z.number(), run: z.number() });

export const routes = {
  triggerJob: {
    method: "POST",
    path: "/v1/services/:namespace/:name/runs",
    summary: "Start a run of a job now",
    params: serviceParams,
    body: z.strictObject({}),
    response: triggeredSchema,
  },
  cancelJob: {
    method: "POST",
    path: "/v1/services/:namespace/:name/cancel",
    summary: "End the active runs of a job as failed",
    params: serviceParams,
    body: z.strictObject({}),
    response: committedSchema,
  },
  suspendSchedule: {
    method: "POST",
    path: "/v1/services/:namespace/:name/suspend",
    summary: "Suspend or resume the schedule of a job",
    params: serviceParams,
    body: z.strictObject({ isSuspended: z.boolean() }),
    response: committedSchema,
  },
} as const satisfies RouteContracts;
