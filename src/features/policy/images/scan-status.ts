// Derives a policy's status from what is deployed and from new verdicts.

import type { ServiceSpec } from "../../../model/spec/index.ts";
import type { ScanStatus } from "../../../model/state/automation/image-checks.ts";
import { appliesTo } from "../../../model/state/automation/policy-scope.ts";
import { type ClusterState, compareText, tasksOf, templateOf } from "../../../model/state/index.ts";
import {
  type DatedVerdict,
  type Hash,
  type ImageCheck,
  listChecks,
  type Policy,
} from "./image-check.ts";

const maxFindings = 200;
/** Passes of images that are no longer deployed, for a rollback while the scanner is down. */
const maxFormerPasses = 500;

/** Includes scheduled jobs between runs, and old revisions whose tasks still run. */
export function listDeployedChecks(state: ClusterState, policy: Policy, hash: Hash): ImageCheck[] {
  if (!policy.spec.signature && !policy.spec.scanner) return [];
  const specs = [...state.services].flatMap(([key, { spec, revision }]): ServiceSpec[] => {
    if (spec.isStopped || !appliesTo(policy.spec, spec.namespace)) return [];
    const older = tasksOf(state, key)
      .filter((task) => task.revision !== revision && task.desired === "running" && !task.result)
      .flatMap((task) => templateOf(state, task) ?? []);
    return [spec, ...[...new Set(older)].map((template) => ({ ...spec, template }))];
  });
  return specs.flatMap((spec) => listChecks(policy, spec, hash));
}

type Results = Pick<ScanStatus, "passed" | "findings">;

export function mergeVerdicts(
  before: Results,
  deployed: readonly ImageCheck[],
  verdicts: ReadonlyMap<string, DatedVerdict>,
): Results {
  const passed = new Map(before.passed);
  for (const [id, { outcome, atMs }] of verdicts) {
    if (outcome === "allowed") passed.set(id, atMs);
    if (outcome === "denied") passed.delete(id);
  }
  const byId = Map.groupBy(deployed, ({ id }) => id);
  const former = [...passed].filter(([id]) => !byId.has(id)).sort(([, a], [, b]) => b - a);
  for (const [id] of former.slice(maxFormerPasses)) passed.delete(id);

  const known = new Map(before.findings.map((each) => [each.id, each]));
  const findings = [...byId].flatMap(([id, checks]) => {
    const [check] = checks;
    const [last, fresh] = [known.get(id), verdicts.get(id)];
    // An outage does not lift a denial.
    const verdict =
      last?.outcome === "denied" && fresh?.outcome === "unavailable" ? last : (fresh ?? last);
    if (!check || !verdict || verdict.outcome === "allowed") return [];
    const { outcome, cause, remedy } = verdict;
    const services = [...new Set(checks.map(({ spec }) => spec.name))].sort();
    const { kind, image, spec } = check;
    return { id, check: kind, image, outcome, cause, remedy, namespace: spec.namespace, services };
  });
  // Denials sort first, so an outage does not displace them.
  findings.sort((a, b) => compareText(a.outcome, b.outcome) || compareText(a.id, b.id));
  return { passed: [...passed], findings: findings.slice(0, maxFindings) };
}
