// API handlers that set, show and remove the public address.

import type { PublicAddressView } from "../../api/contract/network/public-address.ts";
import { ApiError } from "../../api/contract/problem.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import type { Abortable } from "../../lib/index.ts";
import { isLoopback, parseBindAddress } from "../../model/spec/network/port-address.ts";
import { type ClusterNode, type Envelope, memberStatus } from "../../model/state/index.ts";
import {
  findAddressRecord,
  findFloatingAddress,
  hostOf,
  listAddressCandidates,
  listAddressHolders,
  type PublicAddress,
  publicAddressName,
} from "../../model/state/network/address-holders.ts";
import type { NodeContext } from "../../node/context.ts";
import type { ProbeProxy } from "../../proxy/readiness-tracker.ts";
import { type CheckDeps, checkAddress } from "./check-address.ts";

type Deps = CheckDeps &
  Pick<NodeContext, "observations" | "submit"> & {
    readonly probe: ProbeProxy;
    readonly sealToken: (token: string | undefined) => Envelope;
  };

export const addressHandlers: Handlers<"publicAddress", Deps> = {
  getPublicAddress: {
    permission: { role: "admin" },
    handle: (request, deps) => describeAddress(deps, request),
  },
  setPublicAddress: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { spec: given, token } = request.body;
      const spec = { ...given, ...(given.address && { address: normalize(given.address) }) };
      // Sealed even without a token: that removes an old one, and makes the leader call again.
      const credentials = spec.hook && deps.sealToken(token);
      const record = { ...publicAddressName, spec, ...(credentials && { credentials }) };
      const command = { kind: "put_automation", record } as const;
      const warnings = [...(await checkAddress(deps, spec, request))];
      return { index: await commit(deps.submit, command, request), warnings };
    },
  },
  removePublicAddress: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      requireRecord(deps);
      const { state, observations } = readCluster(deps);
      const warnings = (findFloatingAddress(state) ? listAddressCandidates(state) : [])
        .filter(({ id }) => memberStatus(observations, id) !== "alive")
        .map(({ name }) => `${name} is unreachable, and may hold the address until it is back`);
      const command = { kind: "remove_automation", record: publicAddressName } as const;
      return { index: await commit(deps.submit, command, request), warnings };
    },
  },
};

function readCluster({ state, observations }: Deps) {
  return { state: state.get(), observations: observations.get() };
}

function normalize(text: string): string {
  const address = parseBindAddress(text);
  if (address && !isLoopback(address)) return address;
  throw new ApiError("invalid", `Clients cannot connect to ${text}. Choose another address.`);
}

function requireRecord({ state }: Deps): PublicAddress {
  const record = findAddressRecord(state.get());
  if (record) return record;
  const message = "The cluster has no public address. See: skein node address set --help";
  throw new ApiError("not_found", message);
}

async function describeAddress(deps: Deps, options: Abortable): Promise<PublicAddressView> {
  const { spec, status, generation } = requireRecord(deps);
  const cluster = readCluster(deps);
  const describeNode = async (node: ClusterNode) => {
    const readiness = await deps.probe(node, options);
    const warning = cluster.observations.reports
      .get(node.id)
      ?.warnings?.find(({ reason }) =>
        ["keepalived_missing", "keepalived_failed"].includes(reason),
      );
    const isReady = readiness === "ready";
    return {
      name: node.name,
      address: hostOf(node),
      isReady,
      readiness,
      problem: warning?.message,
    };
  };
  return {
    ...spec,
    holders: listAddressHolders(cluster).map(({ name }) => name),
    nodes: await Promise.all(listAddressCandidates(cluster.state, spec).map(describeNode)),
    error: status?.generation === generation ? status.error : undefined,
  };
}
