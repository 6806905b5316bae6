// Puts a chart's remote dependencies into the checkout, as `helm dependency build` would.

import { mkdir, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { deadline, messageOf } from "../../../../lib/index.ts";
import { systemClock } from "../../../../lib/io/system.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import { fetchTimeoutMs } from "../../render/limits.ts";
import { RenderError } from "../../render/rendered.ts";
import { checkChartHost, toHttpUrl } from "../chart-hosts.ts";
import type { DownloadCharts, RemoteChart } from "../remote-chart.ts";
import { ChartCache } from "./chart-cache.ts";
import { type ChartAccess, ChartClient } from "./chart-client.ts";
import { createUnpackBudget, inspectArchive, type UnpackBudget } from "./inspect-archive.ts";
import { pullChart } from "./pull-chart.ts";

type Options = ChartAccess & {
  readonly cacheDirectory: string;
  /** Namespaces share no cached charts, because each has its own registry credentials. */
  readonly namespace: string;
};

export function createChartDownloader(options: Options): DownloadCharts {
  return async (charts, { signal }) => {
    const reason = new Error(
      `timed out after ${formatSeconds(fetchTimeoutMs)}. Check that the leader can reach the server.`,
    );
    using limit = deadline(systemClock, { timeoutMs: fetchTimeoutMs, reason, signal });
    const budget = createUnpackBudget(limit);
    for (const chart of charts) {
      try {
        await download(options, chart, budget);
      } catch (error) {
        signal.throwIfAborted();
        const cause = messageOf(limit.signal.aborted ? reason : error);
        throw new RenderError(
          error instanceof RenderError ? error.code : "fetch_failed",
          `Cannot fetch the chart ${chart.name} ${chart.version} from ${chart.repository}: ${cause}`,
        );
      }
    }
  };
}

async function download(options: Options, chart: RemoteChart, budget: UnpackBudget): Promise<void> {
  const { hosts, namespace, cacheDirectory } = options;
  // Withdrawing a host also withdraws its cached charts.
  checkChartHost(hosts, toHttpUrl(hosts, chart.repository));
  const cache = new ChartCache(cacheDirectory);
  const key = JSON.stringify([namespace, chart.repository, chart.name, chart.version]);
  const cached = await cache.get(key);
  const archive = cached ?? (await pullChart(new ChartClient(options, budget), chart));
  await inspectArchive(archive, chart, budget);
  if (cached === undefined) await cache.put(key, archive);
  await mkdir(dirname(chart.target), { recursive: true });
  await writeFile(chart.target, archive);
}
