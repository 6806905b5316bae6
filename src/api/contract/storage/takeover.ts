// API contract for taking over the data and containers of a Docker Compose project.

import { z } from "zod";
import { serviceSpecSchema } from "../../../model/spec/service-spec.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

const name = z.string().min(1).max(4_096);
const absolutePath = name.startsWith("/");
const params = z.object({ namespace: namespaceName });

/** A relative mount source, as the client finds it. */
const takeoverPathSchema = z.object({
  /** As in the manifest: `./data`. */
  path: name,
  source: absolutePath,
  /**
   * - `untracked`: a directory or database file that is missing, empty or not tracked by Git.
   * - `tracked`: any other directory or database file.
   * - `file`: any other file.
   */
  content: z.enum(["untracked", "tracked", "file"]),
  /** False if it is over the limit of file sync, or unreadable. */
  canSync: z.boolean(),
  /** It holds the data of one member of a store. */
  isMemberData: z.boolean().optional(),
  /** Overrides the automatic decision, and an earlier one. */
  choice: z.enum(["in-place", "sync"]).optional(),
});

const requestSchema = z.object({
  /** All services of the manifest, with relative mount sources as written. */
  services: z.array(serviceSpecSchema).max(1_000),
  /** The services to deploy. Default: all. */
  only: z.array(name).max(1_000).optional(),
  /** The project directory. Its share id shows whether the client runs on the daemon's host. */
  directory: z.object({ path: absolutePath, shareId: name.optional() }).optional(),
  paths: z.array(takeoverPathSchema).max(1_000),
  /** The user says that the project comes from Compose, even if no node shows a trace of that. */
  isFromCompose: z.boolean(),
});

export const adoptionSchema = z.object({
  /** The name of the storage record. */
  name,
  node: name,
  isExternal: z.boolean().optional(),
  /** A directory that is created if it is missing. */
  mayCreate: z.boolean().optional(),
  imageVolumes: z.array(z.object({ name, container: z.string(), target: name })).optional(),
});

const containerSchema = z.object({
  id: name,
  name,
  node: name,
  isRunning: z.boolean(),
  /** Storage that it writes to. Absent for a container that a service replaces. */
  writes: name.optional(),
});

const stepsSchema = z.object({
  isFromCompose: z.boolean(),
  adoptions: z.array(adoptionSchema),
  /** Changes of the host path that a relative path stands for. Without `name` it is synced. */
  aliases: z.array(z.object({ path: name, from: name.optional(), name: name.optional() })),
  /** In the order in which they are stopped. */
  containers: z.array(containerSchema),
});

const planSchema = z.object({
  steps: stepsSchema,
  /** The relative paths that are used in place. */
  directories: z.array(
    z.object({
      path: name,
      source: absolutePath,
      node: name.optional(),
      /** It is the directory that the client has at this path. */
      isLocal: z.boolean(),
    }),
  ),
  /** The services that come from Compose. */
  takenOver: z.array(name),
  /** The behavior of each such service, unless the files select one. */
  behaviors: z.record(name, z.enum(["skein", "compose", "on-failure"])),
  warnings: z.array(z.string()),
});

export type TakeoverPath = z.infer<typeof takeoverPathSchema>;
export type TakeoverRequest = z.infer<typeof requestSchema>;
export type TakeoverSteps = z.infer<typeof stepsSchema>;
export type TakeoverPlan = z.infer<typeof planSchema>;

export const routes = {
  planTakeover: {
    method: "POST",
    path: "/v1/namespaces/:namespace/takeover/plan",
    summary: "Find the Compose containers and the existing data of a project",
    params,
    body: requestSchema,
    response: planSchema,
  },
  takeOver: {
    method: "POST",
    path: "/v1/namespaces/:namespace/takeover",
    summary: "Adopt the existing data of a project and stop the containers that use it",
    params,
    body: stepsSchema,
    response: z.object({}),
  },
} as const satisfies RouteContracts;
