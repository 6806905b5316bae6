// API handlers that start a key rotation, show it, and let it lock out nodes and tokens.

import { ApiError } from "../../api/contract/problem.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { parseAuthorToken } from "../../model/state/authority.ts";
import type { NodeContext } from "../../node/context.ts";
import { rotationView } from "./rotation-view.ts";

type Deps = Pick<NodeContext, "state" | "observations" | "submit" | "clock"> & {
  readonly raft: Pick<NodeContext["raft"], "status" | "barrier">;
  readonly trust: Pick<NodeContext["trust"], "activeRoot">;
};

export const rotationHandlers: Handlers<"keyRotation", Deps> = {
  getKeyRotation: {
    permission: { role: "admin" },
    handle: async (_request, deps) => readView(deps),
  },
  startKeyRotation: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { state, raft, trust, submit, clock } = deps;
      await raft.barrier(request);
      assertKeyIsHeld(deps);
      const first = state.get().keyring === undefined && { first: trust.activeRoot() };
      const step = { kind: "start", ...first, nowMs: clock.now() } as const;
      await commit(submit, { kind: "rotate_key", step }, request);
      return readView(deps);
    },
  },
  consentToLockout: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { ids } = request.body;
      const own = parseAuthorToken(request.author);
      if (own !== undefined && ids.includes(own))
        throw new ApiError(
          "conflict",
          `The rotation would revoke token ${own}, with which you are connected. Continue it on a node, or with a new token: skein token create --role admin`,
        );
      await commit(deps.submit, { kind: "rotate_key", step: { kind: "consent", ids } }, request);
      return readView(deps);
    },
  },
};

/** Without the old key nothing can be resealed, so the rotation could never end. */
function assertKeyIsHeld({ raft, observations }: Deps): void {
  const { reports } = observations.get();
  const isLost = raft.status
    .get()
    .voters.every((voter) =>
      reports.get(voter)?.warnings?.some(({ reason }) => reason === "cluster_key_missing"),
    );
  if (isLost)
    throw new ApiError(
      "conflict",
      "Cannot rotate the cluster key: no voter has it. Start a node that was a voter before, or restore a backup in a new cluster.",
    );
}

function readView({ state, observations, raft, clock }: Deps) {
  return rotationView({
    state: state.get(),
    observations: observations.get(),
    log: raft.status.get(),
    nowMs: clock.now(),
  });
}
