import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";

const deployed = join(import.meta.dirname, "../../../deploy/prometheus");

type Series = {
  readonly metric: Readonly<Record<string, string>>;
  readonly values: readonly (readonly [number, string])[];
};

/** Starts Debian's Prometheus with the files that `skein prometheus` wrote to `folder`. */
export function startPrometheus(t: Test, folder: string, address: string) {
  const job = readFileSync(join(folder, "skein-job.yaml"), "utf8");
  const settings = join(folder, "prometheus.yml");
  writeFileSync(
    settings,
    `global: { scrape_interval: 1s, evaluation_interval: 5s }
rule_files: [${join(deployed, "alerts.yaml")}]
scrape_configs:
${job}`,
  );
  const flags = [`--config.file=${settings}`, `--storage.tsdb.path=${folder}/data`];
  const child = spawn("prometheus", [...flags, `--web.listen-address=${address}`], {
    stdio: "ignore",
  });
  const ended = once(child, "exit");
  t.teardown(async () => {
    child.kill("SIGKILL");
    await ended;
  });
  const start = String(Math.floor(Date.now() / 1_000));
  /** Returns the non-NaN series since startup, or undefined while Prometheus is not ready. */
  return async (query: string): Promise<readonly Series[] | undefined> => {
    const range = new URLSearchParams({ query, start, end: String(Date.now() / 1_000), step: "1" });
    const response = await fetch(`http://${address}/api/v1/query_range?${range}`).catch(() => null);
    if (response === null || response.status === 503) return undefined;
    if (!response.ok) throw new Error(`${query}: ${await response.text()}`);
    const { data } = (await response.json()) as { data: { result: Series[] } };
    return data.result.filter(({ values }) => values.some(([, value]) => value !== "NaN"));
  };
}

/**
 * Returns every query of the Grafana dashboard, including variables and annotations, with variables
 * filled in.
 */
export function dashboardQueries(): readonly string[] {
  const queries: string[] = [];
  JSON.parse(readFileSync(join(deployed, "dashboard.json"), "utf8"), (key, value) => {
    const listed = key === "query" && /^label_values\((.*), \w+\)$/.exec(value)?.[1];
    if (listed || key === "expr") queries.push(listed || value);
    return value;
  });
  return queries.map((query) =>
    query
      .replaceAll("$job", "skein")
      .replaceAll(/\$(?:namespace|service)/g, ".*")
      .replaceAll("$__rate_interval", "1m")
      // The test scrapes much more often than production.
      .replace("offset 30s", "offset 2s"),
  );
}
