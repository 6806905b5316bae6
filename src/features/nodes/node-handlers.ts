import type { Asking, Handlers } from "../../api/contract/contract.ts";
import type { DoctorView } from "../../api/contract/observability/doctor.ts";
import { ApiError } from "../../api/contract/problem.ts";
import { nodeDetail, nodeViews } from "../../api/views/node-views-of-state.ts";
import type { Facts } from "../../api/views/views-of-state.ts";
import type { ClusterNode, Command } from "../../model/state/index.ts";

type NodeBackend = {
  facts(): Facts;
  now(): number;
  doctor(options: { readonly signal: AbortSignal }): Promise<DoctorView>;
};

/** The handlers of the routes about machines. */
export function nodeHandlers(
  backend: NodeBackend,
  submit: (command: Command, request: Asking) => Promise<unknown>,
): Pick<Handlers, "listNodes" | "getNode" | "setEligibility" | "labelNode" | "doctor"> {
  const find = (text: string) => findNode(backend.facts(), text);
  const detail = (node: ClusterNode) => nodeDetail(backend.facts(), node.id, backend.now());
  return {
    listNodes: async () => nodeViews(backend.facts()),
    getNode: async ({ params }) => detail(find(params.node)),
    setEligibility: async (request) => {
      const node = find(request.params.node);
      const { eligibility } = request.body;
      if (node.eligibility !== eligibility) {
        await submit({ kind: "set_eligibility", nodeId: node.id, eligibility }, request);
      }
      return detail(node);
    },
    labelNode: async (request) => {
      const node = find(request.params.node);
      const { labels } = request.body;
      if (Object.keys(labels).length > 0) {
        await submit({ kind: "label_node", nodeId: node.id, labels }, request);
      }
      return detail(node);
    },
    doctor: ({ signal }) => backend.doctor({ signal }),
  };
}

/** What a plan is to suppose of machines that stay. @throws ApiError `not_found` */
export function supposedEligibility(
  facts: Facts,
  { drain = [], resume = [] }: Partial<Record<"drain" | "resume", readonly string[] | undefined>>,
): readonly Command[] {
  const set = (names: readonly string[], eligibility: ClusterNode["eligibility"]) =>
    names.map(
      (name): Command => ({
        kind: "set_eligibility",
        nodeId: findNode(facts, name).id,
        eligibility,
      }),
    );
  return [...set(drain, "drain"), ...set(resume, "active")];
}

/** The node that a name or a whole id means. @throws ApiError `not_found` */
function findNode({ state }: Facts, text: string): ClusterNode {
  for (const node of state.nodes.values()) {
    if (node.name === text || node.id === text) return node;
  }
  const wasRemoved = [...state.removedNodes].some((id) => id === text);
  throw new ApiError(
    "not_found",
    wasRemoved
      ? `Node ${text} was removed from the cluster.`
      : `There is no node "${text}". See: skein node ls`,
  );
}
