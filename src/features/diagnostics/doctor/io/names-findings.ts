import type { DoctorNode, Finding } from "../../../../api/contract/index.ts";
import { blockedWords, type Sight } from "../../network/io/on-site.ts";
import { hasFirewall, wayWords } from "../../network/io/own-names.ts";

export function namesOfNode({ names, untried }: Sight): DoctorNode["names"] {
  const { way, reason = "", remedy = "" } = names;
  return { way, reason, remedy, untried: untried ?? null };
}

/** A lesser way is no failure: a laptop without root runs all but calls between services. */
export function namesFindings(
  node: string,
  { names, blocked, lacksWayOut }: Sight,
): readonly Finding[] {
  const problems = names.problems.map((text) => ({ message: `${node}: ${text}`, remedy: "" }));
  if (blocked !== undefined) problems.push(blockedWords(node, blocked));
  const findings = problems.map((words): Finding => ({ severity: "problem", ...words }));
  // Only a warning: a network may have routes to the containers themselves.
  if (lacksWayOut) {
    findings.push({
      severity: "warning",
      message: `${node} has no rule that lets its containers reach hosts outside the cluster, as after a flush of its firewall.`,
      remedy: `Restart Docker on ${node}: it makes that rule at its start.`,
    });
  }
  if (names.way === "nftables") return findings;
  const { message, remedy } = wayWords(node, names);
  const lost = hasFirewall(names)
    ? ""
    : " Its containers are not kept from each other, nor internal ones from the outside.";
  return [...findings, { severity: "warning", message: message + lost, remedy }];
}
