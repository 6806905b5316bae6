import { type Command, Option } from "commander";
import { clientAction, clusterWideAction } from "../command-action.ts";
import { stringList } from "./arguments.ts";

const load = {
  prometheus: () => import("../commands/observe/prometheus.ts"),
  top: () => import("../commands/observe/top.ts"),
};

const sortKeys = [
  "name",
  "cpu",
  "memory",
  "network",
  "throttled",
  "requests",
  "failures",
  "latency",
];

/** Declares `skein top` and `skein prometheus`. */
export function addMetricsCommands(program: Command): void {
  clientAction(
    program
      .command("top")
      .summary("show resource usage and request metrics")
      .description(
        "show metrics of tasks, services, nodes or routes over the last 10 s; live on a terminal",
      )
      .argument(
        "[SERVICE|NODE|LIST...]",
        "the list: tasks (default), services, nodes or routes; then names to filter by",
      )
      .addOption(
        new Option("--sort <BY>", "sort order, highest first").choices(sortKeys).default("name"),
      )
      .addOption(new Option("--once", "print once, even on a terminal").conflicts("watch"))
      .option("-w, --watch", "print again whenever the metrics change, even to a pipe")
      .option("--here", "only the project in this folder")
      .option("-A, --all-namespaces", "include all namespaces, ignoring SKEIN_NAMESPACE"),
    async (session, [words], options) =>
      (await load.top()).top(session, stringList(words), options),
  );
  clusterWideAction(
    program
      .command("prometheus")
      .summary("set up Prometheus to scrape all nodes")
      .description("write the scrape job, CA certificate and metrics-only token for Prometheus")
      .argument("<DIR>", "the output folder; created if missing")
      .option("--ttl <DURATION>", "how long its token is valid", "365d"),
    async (session, [folder], options) =>
      (await load.prometheus()).prometheus(session, String(folder), options),
  );
}
