import { readFileSync } from "node:fs";
import t from "tap";

/** The terms that a newcomer searches for, by the page under docs/ that covers them. */
const termsByPage = {
  "../README": ["reverse proxy", "ingress", "DNS", "metrics", "autoscaling", "gossip", "Raft"],
  README: ["quick start"],
  tutorial: ["tutorial", "getting started"],
  comparison: ["Kubernetes", "Swarm", "Nomad"],
  concepts: ["masterless", "self-healing", "leader election"],
  "threat-model": ["threat model", "mTLS"],
  "how-to/access-control": ["access control", "RBAC", "role-based", "CI/CD", "audit log"],
  "how-to/autoscaling": ["autoscaling"],
  "how-to/backup-and-restore": ["backup", "restore"],
  "how-to/connect-services": ["service discovery", "DNS", "network policy"],
  "how-to/inspect-services": ["dashboard", "web UI"],
  "how-to/compose": ["environment variable"],
  "how-to/high-availability": [
    "high availability",
    "disaster recovery",
    "network partition",
    "split brain",
  ],
  "how-to/monitoring": ["monitoring", "metrics", "observability"],
  "how-to/persistent-volumes": ["persistent volume", "persistent storage"],
  "how-to/production-checklist": ["production"],
  "how-to/route-requests": ["ingress", "reverse proxy", "load balancing", "load balancer"],
  "how-to/run-jobs": ["sidecar"],
  "how-to/troubleshooting": ["troubleshooting"],
  "how-to/update-a-service": [
    "rolling update",
    "zero downtime",
    "health check",
    "readiness",
    "liveness",
  ],
  "reference/requirements": ["requirements", "ports"],
};

t.test("each search term is in the title or first paragraph of its page", async (t) => {
  for (const [page, terms] of Object.entries(termsByPage)) {
    const text = readFileSync(new URL(`../../docs/${page}.md`, import.meta.url), "utf8");
    const withoutLinkTargets = text.replaceAll(/\]\(.*?\)/g, "]");
    const opening = withoutLinkTargets.split("\n\n", 2).join("\n").toLowerCase();
    const missing = terms.filter((term) => !opening.includes(term.toLowerCase()));
    t.strictSame(missing, [], page);
  }
});
