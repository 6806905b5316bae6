// Refuses a public address that would not work, or would take another host's traffic.

import { z } from "zod";
import { ApiError } from "../../api/contract/problem.ts";
import type { Abortable, NodeId } from "../../lib/index.ts";
import {
  ipAddressSchema,
  type PublicAddressSpec,
} from "../../model/state/automation/public-address.ts";
import type { ClusterNode, ClusterState } from "../../model/state/index.ts";
import {
  findFloatingAddress,
  hostOf,
  listAddressCandidates,
} from "../../model/state/network/address-holders.ts";
import type { NodeContext } from "../../node/context.ts";
import { fanOut, unaryProtocol } from "../../transport/index.ts";

const requestSchema = z.object({
  address: ipAddressSchema,
  /** The node's advertised address. */
  source: z.string(),
  /** `unused` includes `subnet`. */
  checks: z.enum(["none", "subnet", "unused"]),
});

const findingsSchema = z.object({
  hasAddress: z.boolean(),
  hasKeepalived: z.boolean(),
  problem: z.string().optional(),
});

export type InspectionRequest = z.infer<typeof requestSchema>;
export type HostFindings = z.infer<typeof findingsSchema>;

export const inspectionProtocol = unaryProtocol({
  id: "/skein/inspect-address/1",
  request: requestSchema,
  response: findingsSchema,
  timeoutMs: 6_000,
});

export type CheckDeps = Pick<NodeContext, "state" | "clock"> & {
  readonly inspect: (
    node: NodeId,
    request: InspectionRequest,
    options: Abortable,
  ) => Promise<HostFindings>;
};

/** Returns warnings. @throws ApiError */
export async function checkAddress(
  deps: CheckDeps,
  spec: PublicAddressSpec,
  { signal }: Abortable,
): Promise<readonly string[]> {
  const state = deps.state.get();
  const candidates = listAddressCandidates(state, spec);
  checkSpec(state, spec, candidates);
  const { address, hook } = spec;
  const warnings: string[] = [];
  if (candidates.length === 1)
    warnings.push(`only ${formatNames(candidates)} can hold the address, so it cannot fail over`);
  if (address === undefined) return warnings;

  const vrrpChecks = address === findFloatingAddress(state) ? "subnet" : "unused";
  const checks = hook ? "none" : vrrpChecks;
  const { results, failures } = await fanOut(
    candidates,
    (node, options) => deps.inspect(node.id, { address, source: hostOf(node), checks }, options),
    { clock: deps.clock, signal },
  );
  const silent = formatNames([...failures.keys()]);
  if (results.size === 0) {
    const message = `No selected node responds: ${silent}. Start one, or select other nodes.`;
    throw new ApiError("conflict", message);
  }
  if (failures.size > 0) warnings.push(`not checked, for lack of a response: ${silent}`);
  if (!hook) refuseProblems(address, results);
  const lacking = candidates.filter((node) => results.get(node)?.hasAddress === false);
  if (hook && lacking.length > 0) {
    warnings.push(
      `${address} is not configured on ${formatNames(lacking)}. Add it to their network settings, unless the provider translates it`,
    );
  }
  return warnings;
}

function checkSpec(
  state: ClusterState,
  { address, hook }: PublicAddressSpec,
  candidates: readonly ClusterNode[],
): void {
  if (address === undefined && hook === undefined)
    throw new ApiError("invalid", "Give an address, a hook, or both.");
  if (candidates.length === 0)
    throw new ApiError("invalid", "No node meets the constraints. Check them, or label the nodes.");
  const owner = state.nodes.values().find((node) => hostOf(node) === address);
  if (owner) {
    const message = `${address} is the address of the node ${owner.name}. Choose an unused one.`;
    throw new ApiError("invalid", message);
  }
  const current = findFloatingAddress(state);
  if (current !== undefined && (hook || address !== current)) {
    throw new ApiError(
      "conflict",
      `Clients may be using the floating address ${current}. To replace it, first run: skein node address rm`,
    );
  }
}

function refuseProblems(address: string, results: ReadonlyMap<ClusterNode, HostFindings>): void {
  const nodes = [...results.keys()];
  const lines = [...Map.groupBy(nodes, (node) => results.get(node)?.problem)].flatMap(
    ([problem, affected]) => (problem ? `On ${formatNames(affected)}, ${problem}.` : []),
  );
  if (lines.length > 0) {
    lines.push(
      "Choose an unused address in the nodes' subnet, or select nodes with --constraint. In a cloud, use --hook.",
    );
  }
  const lacking = nodes.filter((node) => !results.get(node)?.hasKeepalived);
  if (lacking.length > 0) {
    lines.push(
      `keepalived is not installed on ${formatNames(lacking)}. Run there: sudo apt-get install keepalived`,
    );
  }
  if (lines.length > 0)
    throw new ApiError(
      "invalid",
      [`Cannot use the floating address ${address}.`, ...lines].join(" "),
    );
}

function formatNames(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ name }) => name).join(", ");
}
