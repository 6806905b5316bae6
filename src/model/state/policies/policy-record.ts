// The record of a network policy, which limits the connections of the pods that it selects.

import { z } from "zod";
import { labelSelectorSchema } from "../../spec/pods/label-selector.ts";

// Validated strictly, since addresses and ports are interpolated into firewall rules.
const port = z.int().min(1).max(65_535);
const protocol = z.enum(["tcp", "udp"]);
const labels = z.record(z.string(), z.string());

const peerSchema = z.union([
  z.object({ namespaces: labelSelectorSchema, pods: labelSelectorSchema }),
  /** With `isExternal`, the blocks match no task, whatever its address. */
  z.object({ cidrs: z.array(z.cidrv4()), isExternal: z.literal(true).optional() }),
]);

const portRangeSchema = z.object({ protocol, first: port, last: port });
/** A name refers to a port of the connection's destination. */
const policyPortSchema = z.union([portRangeSchema, z.object({ protocol, name: z.string() })]);

/** Allows connections. An absent list matches everything, and an empty one nothing. */
const ruleSchema = z.object({
  peers: z.array(peerSchema).optional(),
  ports: z.array(policyPortSchema).optional(),
});

/** A direction without a list is not limited. */
const limits = { ingress: z.array(ruleSchema).optional(), egress: z.array(ruleSchema).optional() };

export const policyRecordSchema = z.object({
  type: z.literal("policy"),
  selector: labelSelectorSchema,
  ...limits,
});

/** The rules that apply to a task, and those of its labels and ports that any rule refers to. */
export const taskPolicySchema = z.object({
  ...limits,
  labels: labels.optional(),
  namespaceLabels: labels.optional(),
  ports: z.array(z.object({ name: z.string().optional(), protocol, port })).optional(),
});

export const directions = ["ingress", "egress"] as const;
/** Every namespace has this label, with its name. */
export const namespaceNameLabel = "kubernetes.io/metadata.name";

export type Direction = (typeof directions)[number];
export type PolicyPeer = z.infer<typeof peerSchema>;
export type PolicyPort = z.infer<typeof policyPortSchema>;
export type PortRange = z.infer<typeof portRangeSchema>;
export type PolicyRule = z.infer<typeof ruleSchema>;
export type PolicyRecord = z.infer<typeof policyRecordSchema>;
export type TaskPolicy = z.infer<typeof taskPolicySchema>;
