// Runs image checks on the leader, which can decrypt all registry credentials and has one cache.

import { hash as computeHash } from "node:crypto";
import { join } from "node:path";
import { z } from "zod";
import { type Abortable, deadline, messageOf, raceAbort, whenCell } from "../../../../lib/index.ts";
import { serviceSpecSchema } from "../../../../model/spec/service-spec.ts";
import { automationsOf, findAutomation } from "../../../../model/state/automation/records.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../../transport/index.ts";
import { createImageChecker } from "../check-images.ts";
import { type Hash, listChecks, unavailable } from "../image-check.ts";
import { RescanLoop } from "../rescan-loop.ts";
import { VerdictCache } from "../verdict-cache.ts";
import { warnOfMissingPrograms } from "./missing-programs.ts";
import { type CheckSources, runCheck } from "./run-check.ts";
import { clearWorkspaces } from "./workspace.ts";

/** No round number, lest a scanner's timeout end a check just between two polls. */
const pollMs = 7_300;

/** The request only names the policy, so that a peer cannot choose the command. */
const checkProtocol = unaryProtocol({
  id: "/skein/image-check/1",
  request: z.object({
    policy: z.string(),
    id: z.string(),
    spec: serviceSpecSchema,
    /** The caller's log index: the policy or a credential may just have been stored. */
    index: z.number(),
  }),
  response: z
    .union([
      z.object({ outcome: z.literal("allowed") }),
      z.object({
        outcome: z.enum(["denied", "unavailable"]),
        cause: z.string(),
        remedy: z.string(),
      }),
    ])
    .optional(),
  timeoutMs: pollMs + 5_000,
});

const hash: Hash = (text) => computeHash("sha256", text, "base64url");

export async function serveChecks(
  context: NodeContext,
  sources: CheckSources,
  { signal }: Abortable,
) {
  const { self, state, clock, raft, paths, logger } = context;
  const deps = { ...context, ...sources, home: join(paths.data, "skein-image-checks") };
  await clearWorkspaces(deps.home).catch((error: unknown) =>
    logger.warn({ error: messageOf(error) }, "cannot remove the files of earlier image checks"),
  );
  const cache = new VerdictCache({
    run: (check) => runCheck(deps, check, { signal }),
    clock,
    signal,
  });
  const pollNode = serveUnary(context, checkProtocol, async (request, call) => {
    await whenCell(state, ({ index }) => index >= request.index, call);
    const policy = findAutomation(state.get(), "policy", request.policy);
    const check =
      policy && listChecks(policy, request.spec, hash).find(({ id }) => id === request.id);
    if (!check) return unavailable("the policy has changed during the check", "Try again.");
    using limit = deadline(clock, { timeoutMs: pollMs, signal: call.signal });
    return await raceAbort(cache.get(check), limit.signal).catch((error: unknown) => {
      if (!limit.signal.aborted) throw error;
      return undefined;
    });
  });
  const isVoter = () => raft.status.get().voters.includes(self);
  return {
    checkImages: createImageChecker({
      state,
      clock,
      hash,
      poll: async ({ policy, id, spec }, options) => {
        // Without a quorum, a voter checks the changes that it queues.
        const node = raft.status.get().leader ?? (isVoter() ? self : undefined);
        if (node === undefined) throw new Error("there is none");
        return await pollNode(
          node,
          { policy: policy.name, id, spec, index: state.get().index },
          options,
        );
      },
    }),
    startRescans: () => new RescanLoop({ ...context, hash, cache }),
    warnings: () => (isVoter() ? warnOfMissingPrograms(automationsOf(state.get(), "policy")) : []),
  };
}
