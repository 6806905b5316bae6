// Turns a node's service discovery check into findings for `skein doctor`.

import type { DoctorNode, Finding } from "../../../../api/contract/index.ts";
import { describeDiscoveryBackend, hasFirewall } from "../../network/io/discovery-status.ts";
import { describeBlockedResolver, type ProbeReport } from "../../network/io/task-prober.ts";

export function toDiscoveryView({ names, untried }: ProbeReport): DoctorNode["names"] {
  const { way, reason = "", remedy = "" } = names;
  return { way, reason, remedy, untried: untried ?? null };
}

/** A fallback backend is only a warning: without root, everything but service connections works. */
export function findDiscoveryProblems(
  node: string,
  { names, blocked, lacksWayOut, forwardRule }: ProbeReport,
): readonly Finding[] {
  const problems = names.problems.map((text) => ({ message: `${node}: ${text}`, remedy: "" }));
  if (blocked !== undefined) problems.push(describeBlockedResolver(node, blocked));
  const findings = problems.map((text): Finding => ({ severity: "problem", ...text }));
  // Only a warning, since the network may route to the containers directly.
  if (lacksWayOut) {
    findings.push({
      severity: "warning",
      message: `${node} has no masquerade rule, as after a firewall flush: its containers cannot reach hosts outside the cluster.`,
      remedy: `Restart Docker on ${node}, which recreates the rule.`,
    });
  }
  if (forwardRule !== undefined) {
    findings.push({
      severity: "warning",
      message: `A firewall on ${node} drops forwarded connections between its containers. The proxy carries them instead, which is slower.`,
      remedy: `On ${node}: ${forwardRule}`,
    });
  }
  if (names.way === "nftables") return findings;
  const { message, remedy } = describeDiscoveryBackend(node, names);
  const isolationNote = hasFirewall(names)
    ? ""
    : " Its containers are not isolated from each other, nor internal ones from external hosts.";
  return [...findings, { severity: "warning", message: message + isolationNote, remedy }];
}
