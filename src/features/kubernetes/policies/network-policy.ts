// The kind NetworkPolicy.

import type { INetworkPolicy } from "kubernetes-models/networking.k8s.io/v1/NetworkPolicy";
import type { INetworkPolicyPeer } from "kubernetes-models/networking.k8s.io/v1/NetworkPolicyPeer";
import type { INetworkPolicyPort } from "kubernetes-models/networking.k8s.io/v1/NetworkPolicyPort";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { checkPort } from "../names.ts";
import type { Resource } from "../resource.ts";
import { checkSelector, formatSelector } from "../selectors.ts";
import { compilePolicy } from "./compile-policy.ts";
import { checkIpBlock } from "./ip-blocks.ts";

export const networkPolicyResource: Resource<INetworkPolicy> = {
  group: "networking.k8s.io",
  version: "v1",
  kind: "NetworkPolicy",
  plural: "networkpolicies",
  shortNames: ["netpol"],
  isNamespaced: true,
  columns: [
    nameColumn,
    { name: "Pod-Selector", cell: ({ spec }) => formatSelector(spec?.podSelector) || "<none>" },
    ageColumn,
  ],
  stored: {
    hasGeneration: true,
    setDefaults({ spec = {} }) {
      const { ingress = [], egress = [] } = spec;
      spec.policyTypes ??= egress.length > 0 ? ["Ingress", "Egress"] : ["Ingress"];
      for (const port of [...ingress, ...egress].flatMap(({ ports = [] }) => ports))
        port.protocol ??= "TCP";
    },
    validate({ spec = {} }, { findings }) {
      const { podSelector, ingress = [], egress = [], policyTypes = [] } = spec;
      checkSelector(findings, "spec.podSelector", podSelector);
      for (const [i, { ports, from }] of ingress.entries()) {
        checkPorts(findings, `spec.ingress[${i}].ports`, ports);
        checkPeers(findings, `spec.ingress[${i}].from`, from);
      }
      for (const [i, { ports, to }] of egress.entries()) {
        checkPorts(findings, `spec.egress[${i}].ports`, ports);
        checkPeers(findings, `spec.egress[${i}].to`, to);
      }
      if (policyTypes.length > 2)
        findings.invalid("spec.policyTypes", policyTypes, "list each type once");
      for (const [i, type] of policyTypes.entries())
        findings.oneOf(`spec.policyTypes[${i}]`, type, ["Ingress", "Egress"]);
    },
    compile: (policy, context) => ({ record: compilePolicy(policy, context) }),
  },
};

function checkPorts(
  findings: Findings,
  path: string,
  ports: readonly INetworkPolicyPort[] = [],
): void {
  for (const [i, { protocol, port, endPort }] of ports.entries()) {
    const at = `${path}[${i}]`;
    findings.oneOf(`${at}.protocol`, protocol, ["TCP", "UDP", "SCTP"]);
    if (protocol === "SCTP")
      findings.warn(`${at}.protocol`, "allows nothing, since Skein does not carry SCTP");
    if (port !== undefined) checkPort(findings, `${at}.port`, port);
    if (endPort === undefined) continue;
    if (typeof port === "number" && port <= endPort) checkPort(findings, `${at}.endPort`, endPort);
    else findings.invalid(`${at}.endPort`, endPort, "set port to a number that is not higher");
  }
}

function checkPeers(
  findings: Findings,
  path: string,
  peers: readonly INetworkPolicyPeer[] = [],
): void {
  for (const [i, { podSelector, namespaceSelector, ipBlock }] of peers.entries()) {
    const at = `${path}[${i}]`;
    checkSelector(findings, `${at}.podSelector`, podSelector);
    checkSelector(findings, `${at}.namespaceSelector`, namespaceSelector);
    if (ipBlock) checkIpBlock(findings, `${at}.ipBlock`, ipBlock);
    const selector = podSelector ?? namespaceSelector;
    if (!selector && !ipBlock)
      findings.required(at, "set podSelector, namespaceSelector or ipBlock");
    if (selector && ipBlock)
      findings.forbidden(at, "a peer has selectors or an ipBlock. Split it in two");
  }
}
