import { type Verdicts, works } from "./verdict.ts";

export const policyVerdicts: Verdicts = {
  ...works(
    "NetworkPolicySpec",
    "podSelector",
    "Does not limit Compose services, or pods on the host's network",
  ),
  ...works("NetworkPolicySpec", "policyTypes ingress"),
  ...works("NetworkPolicySpec", "egress", "The cluster's DNS and API are always allowed"),
  ...works("NetworkPolicyIngressRule", "from ports"),
  ...works("NetworkPolicyEgressRule", "to ports"),
  ...works("NetworkPolicyPeer", "podSelector namespaceSelector"),
  ...works(
    "NetworkPolicyPeer",
    "ipBlock",
    "Clients of an Ingress, node port or load balancer match only 0.0.0.0/0",
  ),
  ...works("IPBlock", "cidr except"),
  ...works("NetworkPolicyPort", "port endPort"),
  ...works("NetworkPolicyPort", "protocol", "TCP and UDP"),
};
