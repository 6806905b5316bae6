import { nodeId } from "../../../src/lib/index.ts";
import type { PublicAddressSpec } from "../../../src/model/state/automation/public-address.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { publicAddressName } from "../../../src/model/state/network/address-holders.ts";
import { clusterNode } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

export const address = "192.0.2.100";
export const hook = { command: ["hook"] };

export function setAddress(spec: Partial<PublicAddressSpec> = {}): Command {
  const record = { ...publicAddressName, spec: { address, constraints: [], ...spec } };
  return { kind: "put_automation", record };
}

/** The nodes n1 to n3, at 192.0.2.1 to 192.0.2.3. */
export function createCluster(...commands: readonly Command[]): FakeCluster {
  const names = ["n1", "n2", "n3"];
  const cluster = new FakeCluster(names);
  const nodes = names.map(
    (name, index) =>
      [nodeId(name), clusterNode(name, { address: `192.0.2.${index + 1}:7946` })] as const,
  );
  cluster.state = { ...cluster.state, nodes: new Map(nodes) };
  for (const command of commands) cluster.submit(command);
  return cluster;
}
