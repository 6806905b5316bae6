import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { parse } from "yaml";
import { requestDurationHistogram } from "../../../src/features/metrics/io/exposition.ts";
import { metricFamilies } from "../../../src/features/metrics/io/families.ts";
import { notFull } from "../../tier.ts";

const file = join(import.meta.dirname, "../../../deploy/prometheus/alerts.yaml");
const skip = notFull ?? (!existsSync("/usr/bin/promtool") && "needs Debian's prometheus");

type Rule = { readonly alert: string; readonly expr: string };
const { groups } = parse(readFileSync(file, "utf8")) as { groups: { rules: Rule[] }[] };
const rules = groups.flatMap((group) => group.rules);

const nodeLabels = (node: string) => `job="skein",instance="${node}",node="${node}"`;
const web = `${nodeLabels("n1")},namespace="shop",service="web"`;
const data = `${nodeLabels("n1")},namespace="shop",volume="shop_data"`;
const day = 86_400;

/** Healthy series, close to the thresholds: each with its first value and its gain per minute. */
const healthy = {
  up: [`up{${nodeLabels("n1")}}`, 1],
  shutdown: ['skein_cluster_node_shutdown{job="skein",instance="n2",node="n1"}', 0],
  otherShutdown: [`skein_cluster_node_shutdown{${nodeLabels("n2")}}`, 0],
  quorum: [`skein_node_has_quorum{${nodeLabels("n1")}}`, 1],
  otherQuorum: [`skein_node_has_quorum{${nodeLabels("n2")}}`, 1],
  voters: [`skein_cluster_voters{${nodeLabels("n1")}}`, 3],
  votersAlive: [`skein_cluster_voters_alive{${nodeLabels("n1")}}`, 3],
  engine: [`skein_node_engine_up{${nodeLabels("n1")}}`, 1],
  proxy: [`skein_node_proxy_up{${nodeLabels("n1")}}`, 1],
  memory: [`skein_node_memory_used_bytes{${nodeLabels("n1")}}`, 89],
  allMemory: [`skein_node_memory_capacity_bytes{${nodeLabels("n1")}}`, 100],
  disk: [`skein_node_disk_used_bytes{${nodeLabels("n1")}}`, 89],
  allDisk: [`skein_node_disk_capacity_bytes{${nodeLabels("n1")}}`, 100],
  membership: [`skein_node_certificate_expiry_timestamp_seconds{${nodeLabels("n1")}}`, 15 * day],
  running: [`skein_service_replicas_running{${web}}`, 2],
  desired: [`skein_service_replicas_desired{${web}}`, 2],
  failed: [`skein_service_update_failed{${web}}`, 0],
  restarts: [`skein_task_restarts_total{${web},task="web.1"}`, 40],
  used: [`skein_task_memory_working_set_bytes{${web}}`, 89],
  limit: [`skein_task_memory_limit_bytes{${web}}`, 100],
  throttled: [`skein_task_cpu_throttled_seconds_total{${web}}`, 0, 12],
  good: [`skein_http_requests_total{${web},code="2xx"}`, 0, 600],
  errors: [`skein_http_requests_total{${web},code="5xx"}`, 0, 24],
  broken: [`skein_http_broken_responses_total{${web}}`, 0],
  quick: [`skein_http_request_duration_seconds_bucket{${web},le="2.5"}`, 0, 96],
  slow: [`skein_http_request_duration_seconds_bucket{${web},le="5"}`, 0, 100],
  timed: [`skein_http_request_duration_seconds_bucket{${web},le="+Inf"}`, 0, 100],
  certificate: [
    `skein_certificate_expiry_timestamp_seconds{${nodeLabels("n1")},host="a.test"}`,
    8 * day,
  ],
  primary: [`skein_volume_primary_up{${data}}`, 1],
  inSync: [`skein_volume_copies_in_sync{${data}}`, 2],
  copies: [`skein_volume_copies_desired{${data}}`, 2],
  seeding: [`skein_volume_seeding{${data}}`, 0],
  noFailover: [`skein_volume_failover_unavailable{${data}}`, 0],
  pool: [`skein_volume_pool_used_bytes{${data}}`, 89],
  allPool: [`skein_volume_pool_size_bytes{${data}}`, 100],
  diverged: [`skein_volume_diverged_snapshots{${data}}`, 0],
  overdue: [`skein_volume_backup_overdue{${data}}`, 0],
  backupFailed: [`skein_volume_backup_failed{${data}}`, 0],
  stateOverdue: [`skein_cluster_backup_overdue{${nodeLabels("n1")}}`, 0],
  stateFailed: [`skein_cluster_backup_failed{${nodeLabels("n1")}}`, 0],
} as const;

type Change = { readonly [Name in keyof typeof healthy]?: readonly [first: number, gain?: number] };

/** A deviation that lasts over an hour, and the single alert that it fires, if any. */
const cases: readonly (readonly [Change, string?])[] = [
  [{}],
  [{ quorum: [0], otherQuorum: [0] }, "SkeinNoQuorum"],
  [{ quorum: [0] }, "SkeinMachineCutOff"],
  [{ up: [0] }, "SkeinMachineDown"],
  [{ up: [0], shutdown: [1] }],
  [{ up: [0], otherShutdown: [1] }, "SkeinMachineDown"],
  [{ votersAlive: [2] }, "SkeinVoterMissing"],
  [{ engine: [0] }, "SkeinEngineDown"],
  [{ proxy: [0] }, "SkeinProxyDown"],
  [{ memory: [91] }, "SkeinMachineMemoryLow"],
  [{ disk: [91] }, "SkeinDiskFull"],
  [{ membership: [13 * day] }, "SkeinMembershipEnding"],
  [{ running: [0] }, "SkeinServiceDown"],
  [{ running: [0], desired: [0] }],
  [{ running: [1] }, "SkeinServiceDegraded"],
  [{ failed: [1] }, "SkeinUpdateFailed"],
  [{ restarts: [0, 1] }, "SkeinTaskRestarting"],
  [{ used: [91] }, "SkeinTaskNearMemoryLimit"],
  [{ throttled: [0, 18] }, "SkeinTaskThrottled"],
  [{ errors: [0, 60] }, "SkeinRequestsFailing"],
  [{ broken: [0, 24] }, "SkeinRequestsFailing"],
  [{ good: [0, 1], errors: [0, 1] }],
  [{ quick: [0, 90] }, "SkeinRequestsSlow"],
  [{ certificate: [6 * day] }, "SkeinCertificateEnding"],
  [{ primary: [0], inSync: [1] }, "SkeinVolumePrimaryDown"],
  [{ inSync: [1], noFailover: [1] }, "SkeinVolumeDegraded"],
  [{ inSync: [1], noFailover: [1], seeding: [1] }],
  [{ noFailover: [1] }, "SkeinVolumeFailoverUnavailable"],
  [{ pool: [91] }, "SkeinVolumePoolFull"],
  [{ diverged: [1] }, "SkeinVolumeDiverged"],
  [{ overdue: [1], backupFailed: [1] }, "SkeinVolumeBackupOverdue"],
  [{ backupFailed: [1] }, "SkeinVolumeBackupFailing"],
  [{ stateOverdue: [1] }, "SkeinClusterBackupFailing"],
  [{ stateFailed: [1] }, "SkeinClusterBackupFailing"],
];

function toPromtoolTest([change, alert]: (typeof cases)[number]) {
  const firing = (time: string, name: string | undefined) => ({
    expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: time,
    exp_samples: name === undefined ? [] : [{ labels: `{alertname="${name}"}`, value: 1 }],
  });
  return {
    name: JSON.stringify(change),
    interval: "1m",
    input_series: Object.entries(healthy).map(([name, [series, ...usual]]) => {
      const [first, gain = 0] = change[name as keyof Change] ?? usual;
      return { series, values: `${first}+${gain}x65` };
    }),
    // Only an alert on committed state may fire immediately.
    promql_expr_test: [firing("0m", change.failed && alert), firing("65m", alert)],
  };
}

t.test(
  "each Prometheus alert fires only for its fault, and none on a healthy cluster",
  { skip },
  async (t) => {
    const tests = join(t.testdir(), "tests.json");
    const all = { rule_files: [file], evaluation_interval: "5m", tests: cases.map(toPromtoolTest) };
    writeFileSync(tests, JSON.stringify(all));
    for (const args of [
      ["check", "rules", file],
      ["test", "rules", tests],
    ]) {
      const { status, stdout, stderr } = spawnSync("promtool", args, { encoding: "utf8" });
      t.equal(status, 0, `promtool ${args[0]}`, { output: stdout + stderr });
    }
    const tried = new Set(cases.flatMap(([, alert]) => alert ?? []));
    t.strictSame(tried, new Set(rules.map(({ alert }) => alert)));
  },
);

t.test("Prometheus alerts use only metrics that the daemon exports", async (t) => {
  const known = [
    ...metricFamilies.map(({ name }) => name),
    `${requestDurationHistogram.name}_bucket`,
  ];
  const dashboard = readFileSync(join(file, "../dashboard.json"), "utf8");
  const named = [...rules, { expr: dashboard }].flatMap(
    ({ expr }) => expr.match(/\bskein_\w+/g) ?? [],
  );
  t.strictSame(
    named.filter((name) => !known.includes(name)),
    [],
  );
});
