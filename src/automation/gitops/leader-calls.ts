// The operations that any node asks of the leader, which has the credentials and runs Git.

import { z } from "zod";
import { ApiError } from "../../api/contract/problem.ts";
import { routes } from "../../api/contract/workloads/sources.ts";
import type { Abortable } from "../../lib/index.ts";
import { ageKeySchemas } from "../../model/state/automation/age-key.ts";
import { sourceSchemas } from "../../model/state/automation/source.ts";

/** The name of the source, in its released spelling. */
const bySource = z.object({ namespace: z.string() });

const envelope = z.object({ key: z.string(), box: z.string() });

const schemas = {
  /** Completes the settings, tries them, and seals the credentials. */
  checkAccess: {
    request: routes.putSource.body.extend(bySource.shape),
    response: z.object({
      spec: sourceSchemas.spec,
      credentials: envelope,
    }),
  },
  diff: { request: bySource, response: routes.diffSource.response },
  poll: { request: bySource, response: z.null() },
  /** Any member may have it: it only permits `poll`. */
  readWebhookSecret: { request: bySource, response: z.string().nullable() },
  readAgeRecipient: { request: bySource.partial(), response: z.string() },
  sealNextAgeKey: {
    request: z.object({}),
    response: z.object({
      name: z.string(),
      spec: ageKeySchemas.spec,
      credentials: envelope,
      recipient: z.string(),
    }),
  },
  /** The SOPS files of the newest commit that only a replaced age key decrypts. */
  listOldKeyFiles: { request: bySource, response: z.array(z.string()) },
};

type Name = keyof typeof schemas;
export type RequestOf<Each extends Name> = z.infer<(typeof schemas)[Each]["request"]>;
type ResponseOf<Each extends Name> = z.infer<(typeof schemas)[Each]["response"]>;

const calls: {
  readonly [Each in Name]: {
    request: z.ZodType<RequestOf<Each>>;
    response: z.ZodType<ResponseOf<Each>>;
  };
} = schemas;

export type LeaderOperations = {
  readonly [Each in Name]: (
    request: RequestOf<Each>,
    options: Abortable,
  ) => Promise<ResponseOf<Each>>;
};

export type CallLeader = <Each extends Name>(
  name: Each,
  request: RequestOf<Each>,
  options: Abortable,
) => Promise<ResponseOf<Each>>;

export function parseResponse<Each extends Name>(name: Each, response: unknown): ResponseOf<Each> {
  return calls[name].response.parse(response);
}

export function dispatch(
  operations: LeaderOperations,
  name: string,
  request: unknown,
  options: Abortable,
): Promise<unknown> {
  const run = <Each extends Name>(known: Each) =>
    operations[known](calls[known].request.parse(request), options);
  if (Object.hasOwn(calls, name)) return run(name as Name);
  throw new ApiError("conflict", `The leader does not know the operation ${name}. Upgrade it.`);
}
