import { z } from "zod";
import { releaseOutcomes } from "../../../model/reasons/release-codes.ts";
import { failureSchema, pendingReasonSchema } from "../../../model/reasons/schemas.ts";
import { hasPodSettings } from "../../../model/spec/pods/pod-settings.ts";
import { serviceSpecSchema, submittedServiceSchema } from "../../../model/spec/service-spec.ts";
import { finishedServiceSchema } from "../../../model/state/backups/finished-service-schema.ts";
import { submittedSchema } from "../common/changes.ts";
import { expectedVersionsSchema } from "../common/expected-versions.ts";
import { serviceParams } from "../common/names.ts";
import { namespaceQuery, queueQuery } from "../common/queries.ts";
import type { RouteContracts } from "../route-contract.ts";
import { quotesInput } from "../validation-errors.ts";

/** API contract for deploying services and reading their status. */

const time = z.string();

export const runViewSchema = z.object({
  number: z.number(),
  trigger: z.enum(["deploy", "schedule", "manual", "node"]),
  state: z.enum(["active", "succeeded", "failed", "skipped", "replaced"]),
  revision: z.number(),
  /** The scheduled time of this run. */
  dueAt: time.nullable(),
  startedAt: time,
  endedAt: time.nullable(),
  /** `succeeded` and `failed` count tasks. */
  succeeded: z.number(),
  failed: z.number(),
  message: z.string(),
  /** The failure that `message` quotes. */
  failure: failureSchema.optional(),
});

export const jobViewSchema = z.object({
  /** Null for a job that runs once on every node. */
  completions: z.number().nullable(),
  retries: z.number(),
  schedule: z
    .object({
      /** Empty if the job runs only on request. */
      cron: z.string(),
      timezone: z.string(),
      /** Its other times. */
      more: z.array(z.object({ cron: z.string(), timezone: z.string() })).optional(),
      overlap: z.enum(["forbid", "allow", "replace"]),
      isSuspended: z.boolean(),
    })
    .nullable(),
  nextDueAt: time.nullable(),
  /** The project went back to this revision, for which the job does not run. */
  skipsRun: z.literal(true).optional(),
  /** Ordered by number, newest last. */
  runs: z.array(runViewSchema),
});

/** `type` and `reason` are plain strings, so that a later version can add values. */
const conditionSchema = z.object({
  /** `Available`, `Progressing` or `ReplicaFailure`. */
  type: z.string(),
  status: z.enum(["True", "False", "Unknown"]),
  reason: z.string(),
  message: z.string(),
});

export const serviceViewSchema = z.object({
  namespace: z.string(),
  name: z.string(),
  mode: z.enum(["replicated", "global", "replicated-job", "global-job"]),
  /** Number of tasks that should run now. Excludes completed tasks that are not restarted. */
  desired: z.number(),
  /** The service has scaled to zero, and the next request wakes it. */
  isAsleep: z.literal(true).optional(),
  /** Tasks that serve and get traffic, of any revision. */
  running: z.number(),
  /** Tasks of the newest revision that serve, on nodes that its placement allows. */
  updated: z.number(),
  /** Tasks that are ready but get no traffic: the idle side of a blue-green rollout. */
  standby: z.number().default(0),
  /** Tasks that exited successfully and that the restart policy does not restart. */
  completed: z.number().default(0),
  /** Tasks that should no longer run but still do. */
  stopping: z.number(),
  revision: z.number(),
  version: z.number(),
  rollout: z.enum(["normal", "paused", "rolled_back"]),
  /** Why the rollout is paused: failures, a canary, or a user's request (`asked`). */
  pauseCause: z.enum(["failed", "canary", "asked"]).nullable().default(null),
  /** The newest release that has changed it. Absent for a Kubernetes workload or one-off command. */
  release: z
    .object({
      number: z.number(),
      outcome: z.enum(releaseOutcomes),
      /** Whether this service has completed its part. */
      isDone: z.boolean(),
      failedService: z.string().optional(),
      /** A service has failed, and the release ends once its data has gone back, if it can. */
      isFailing: z.literal(true).optional(),
      /** The service is stopped because the project went back to a release without it. */
      isLeftOut: z.literal(true).optional(),
    })
    .optional(),
  image: z.string(),
  /** What the tags of its containers point to now, if that is newer. */
  newerImages: z
    .array(
      z.object({
        image: z.string(),
        /** `refused`: admission refused the automatic update. `failed`: it was rolled back. */
        update: z.enum(["manual", "automatic", "refused", "failed"]),
      }),
    )
    .optional(),
  /** Its service address. Absent if none is allocated. */
  address: z.string().optional(),
  /** The published ports, such as `:8080`, and ingress hosts. */
  endpoints: z.array(z.string()),
  /** For a Kubernetes workload, the ports that its Services publish. */
  servicePorts: serviceSpecSchema.shape.ports.optional(),
  /** The published ports that answer only this cluster and private networks, or nobody. */
  privatePorts: z
    .array(
      z.object({ protocol: z.enum(["tcp", "udp"]), published: z.int(), isClosed: z.boolean() }),
    )
    .optional(),
  /** Why tasks are pending. */
  pending: z.array(z.string()),
  /** The same with reason codes. */
  pendingReasons: z.array(pendingReasonSchema).optional(),
  /** Why tasks fail to start or stay up: a few causes, each with an example task. */
  troubles: z
    .array(
      z.object({
        task: z.string(),
        node: z.string(),
        message: z.string(),
        /** The failure that `message` quotes. */
        failure: failureSchema.optional(),
        remedy: z.string().optional(),
      }),
    )
    .optional(),
  conditions: z.array(conditionSchema),
  createdAt: time,
  updatedAt: time,
  /** Null for a long-running service. */
  job: jobViewSchema.nullable().default(null),
  spec: serviceSpecSchema,
});

export type ServiceView = z.infer<typeof serviceViewSchema>;
export type RunView = z.infer<typeof runViewSchema>;
export type JobView = z.infer<typeof jobViewSchema>;

/** A service spec in a request, with its namespace and name validated. */
export const requestedServiceSchema: typeof submittedServiceSchema =
  submittedServiceSchema.superRefine((spec, context) => {
    const { namespace, name } = spec;
    if (hasPodSettings(spec)) {
      const message =
        "is a Kubernetes workload, or has settings of one. Use kubectl, or apply a manifest";
      context.addIssue({ code: "custom", path: [], message });
    }
    const { error } = serviceParams.safeParse({ namespace, name });
    for (const { path, message } of error?.issues ?? []) {
      context.addIssue({ code: "custom", path: [...path], message, ...quotesInput });
    }
  });

export const routes = {
  listServices: {
    method: "GET",
    path: "/v1/services",
    summary: "List services",
    query: namespaceQuery,
    response: z.array(serviceViewSchema),
  },
  watchServices: {
    method: "GET",
    path: "/v1/watch/services",
    summary: "Stream the list of services whenever it changes",
    query: namespaceQuery,
    response: z.array(serviceViewSchema),
    stream: true,
  },
  applyServices: {
    method: "POST",
    path: "/v1/services",
    summary: "Create or update services",
    query: queueQuery.extend({
      /** The Git commit of the deployed files, for the record of the release. */
      commit: z
        .string()
        .regex(/^[0-9a-f]{7,64}(?:-dirty)?$/)
        .optional(),
      /**
       * Unchanged work to run again. `finished`: the migrations among `services`, and those that
       * have ended, as `up` does. `outdated`: the namespace's migrations whose database is new. A
       * daemon of 0.6 ignores this, while it would refuse an unknown field of the body.
       */
      rerun: z.enum(["finished", "outdated"]).optional(),
      /** The id of the restore that has stopped a database for this change. */
      restore: z
        .string()
        .regex(/^\w{1,32}$/)
        .optional(),
    }),
    body: z.strictObject({
      services: z.array(requestedServiceSchema).max(1_000),
      /** Reports the changes without applying them. */
      dryRun: z.boolean(),
      /** Fails if any of the services already exists. */
      onlyNew: z.boolean().optional(),
      /**
       * Services to remove when the release has succeeded. One whose ports, host names, storage or
       * quota `services` need is stopped until then.
       */
      remove: z.array(serviceParams).max(1_000).optional(),
      /** Those of `services` that get new containers even if they are unchanged. */
      restart: z.array(serviceParams).max(1_000).optional(),
      /** Those of `services` that had finished in a backup. If they are new, they do not run. */
      finished: z.array(finishedServiceSchema).max(1_000).optional(),
      /** Staged versions of the secrets of certificates and backups, which become current. */
      secrets: z
        .array(z.strictObject({ name: z.string().min(1).max(400), version: z.int().positive() }))
        .max(1_000)
        .optional(),
      /** Overrides the services' pull policies for this request. */
      pull: z.enum(["always", "missing", "never"]).optional(),
      versions: expectedVersionsSchema,
    }),
    response: submittedSchema,
  },
  getService: {
    method: "GET",
    path: "/v1/services/:namespace/:name",
    summary: "Get a service",
    params: serviceParams,
    response: serviceViewSchema,
  },
} as const satisfies RouteContracts;
