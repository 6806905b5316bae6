// Where a sandboxed pod may be placed. These rules never move a pod that is already placed.

import { z } from "zod";
import { labelSelectorSchema as selector } from "./label-selector.ts";

const optionalTrue = z.literal(true).optional();

/** Nodes with the same value of the label `topologyKey` form a domain. */
const podTermFields = { selector, topologyKey: z.string() };

const affinityTerm = z.strictObject({
  ...podTermFields,
  /** The namespaces that match any of these. Defaults to the pod's own. */
  namespaces: z.array(selector).optional(),
  /** Avoids the domains of the selected pods. If it is required, they also avoid this pod's. */
  isAnti: optionalTrue,
  /** Makes the term a preference. */
  weight: z.int().positive().optional(),
});

const spreadTerm = z.strictObject({
  ...podTermFields,
  /** How many more selected pods a domain may have than the emptiest. Absent in a preference. */
  maxSkew: z.int().positive().optional(),
  /** With fewer domains, the emptiest counts as having no pods. */
  minDomains: z.int().positive().optional(),
  /** Also counts the nodes that `nodes` excludes. */
  countsAllNodes: optionalTrue,
  /** Leaves out nodes that are cordoned, draining or down. */
  skipsUnschedulable: optionalTrue,
});

export const schedulingSpec = z.strictObject({
  /** A node must match one of these. The key `metadata.name` is its name. */
  nodes: z.array(selector).optional(),
  preferredNodes: z.array(z.strictObject({ selector, weight: z.int().positive() })).optional(),
  affinity: z.array(affinityTerm).optional(),
  spread: z.array(spreadTerm).optional(),
  priorityClass: z.string().optional(),
  toleratesCordon: optionalTrue,
});

export type SchedulingSpec = z.infer<typeof schedulingSpec>;
export type AffinityTerm = z.infer<typeof affinityTerm>;
export type SpreadTerm = z.infer<typeof spreadTerm>;
