// API handlers that plan and perform the takeover of a Docker Compose project.

import { ApiError } from "../../../api/contract/index.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import { commit } from "../../../api/server/commit.ts";
import type { Handlers, RouteRequest } from "../../../api/server/handler.ts";
import { namespaceDeployer } from "../../../api/server/rbac/checks.ts";
import { messageOf } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { adoptionCommand, requireNodeId } from "../adoption-command.ts";
import type { TakeoverPeers } from "../takeover-peers.ts";
import type { SurveyDeps } from "./survey.ts";

type Deps = SurveyDeps &
  Pick<NodeContext, "submit"> & { readonly raft: Pick<NodeContext["raft"], "barrier"> };

export const takeoverHandlers: Handlers<"takeover", Deps> = {
  planTakeover: {
    permission: namespaceDeployer,
    audit: "none",
    handle: async (request, deps) =>
      await (await import("./survey.ts")).surveyAndPlan(request, deps),
  },
  takeOver: {
    permission: { role: "admin" },
    audit: ({ params: { namespace }, body }) =>
      auditEntry(
        "take-over",
        { kind: "namespace", name: namespace, namespace },
        ...body.adoptions.map(({ name, node }) => `adopted ${name} on ${node}`),
        ...body.aliases.map(({ path, name }) => `${path} is ${name ?? "synced"}`),
        ...body.containers.map(({ name, node }) => `stopped ${name} on ${node}`),
      ),
    handle: takeOver,
  },
};

/** Stops containers last, so that they keep running if anything else fails. */
async function takeOver(request: RouteRequest<"takeOver">, { state, submit, peers, raft }: Deps) {
  const {
    params: { namespace },
    body,
    signal,
  } = request;
  const act = async (what: string, node: string, action: Parameters<TakeoverPeers["act"]>[1]) => {
    const [result = { error: "The node did not respond." }] = await Array.fromAsync(
      peers.act(requireNodeId(state.get(), node), action, { signal }),
    ).catch((error: unknown) => [{ error: messageOf(error) }]);
    if (result.error !== undefined)
      throw new ApiError(
        "conflict",
        `Cannot ${what} on ${node}: ${result.error}\nCheck that node and its container engine, then deploy again.`,
      );
  };
  for (const adoption of body.adoptions) {
    const { name, node, mayCreate } = adoption;
    if (mayCreate) await act(`create ${name}`, node, { kind: "create_directory", path: name });
    const command = adoptionCommand(state.get(), adoption, { ...body, namespace });
    await commit(submit, command, request);
  }
  for (const { path, from, name } of body.aliases) {
    const change = { ...(from && { from }), ...(name && { name }) };
    await commit(submit, { kind: "alias_storage", namespace, path, ...change }, request);
  }
  // Without a quorum nothing could replace them.
  await raft.barrier({ signal });
  for (const { id, name, node } of body.containers)
    await act(`stop the container ${name}`, node, { kind: "disable_container", id });
  return {};
}
