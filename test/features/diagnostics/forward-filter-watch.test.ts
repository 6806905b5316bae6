import t from "tap";
import { ForwardFilterWatch } from "../../../src/features/diagnostics/network/io/forward-filter-watch.ts";
import type { ForwardVerdict } from "../../../src/features/diagnostics/network/io/forward-probe.ts";
import { Cell, nodeId, silentLogger, taskId } from "../../../src/lib/index.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import type { DiscoveryStatus } from "../../../src/proxy/discovery/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterOf, task } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";

/** Watches a node with up to two containers, whose probes all get `host.verdict`. */
function startWatch() {
  const ids = [taskId("t1"), taskId("t2")];
  const tasks = new Map(ids.map((id) => [id, task({ id })]));
  const discovery = new Cell<DiscoveryStatus | undefined>({
    way: "nftables",
    resolver: "198.18.0.1",
    problems: [],
  });
  const context = {
    self: nodeId("n1"),
    state: new Cell({ ...clusterOf("n1"), tasks }),
    observations: new Cell(noObservations),
    isForwardingBlocked: new Cell(false),
    proxy: { discovery },
    runtime: { isBridgeIsolated: new Cell(false) },
    clock: new VirtualClock(),
    logger: silentLogger,
  };
  const host = { verdict: "blocked" as ForwardVerdict, rules: "drop", paths: [] as string[] };
  const watch = new ForwardFilterWatch(context, {
    readRulesDigest: async () => host.rules,
    probeForwarding: async ({ source, target }) => {
      host.paths.push(`${source.address} > ${target}`);
      return host.verdict;
    },
  });
  const runContainers = async (count: number) => {
    const statuses = ids.slice(0, count).map((id, i) => {
      const network = { address: `172.17.0.${i + 2}`, pid: 100 + i, tcp: [], udp: [] };
      return taskStatus({ taskId: id, phase: "running", network });
    });
    const reports = new Map([reportEntry("n1", { tasks: statuses })]);
    context.observations.set({ ...noObservations, reports });
    await context.clock.advance(10);
  };
  return { ...context, host, watch, runContainers };
}

t.test("the first container shows a forward filter, and later checks its removal", async (t) => {
  const { host, watch, runContainers, isForwardingBlocked, clock } = startWatch();
  t.teardown(() => watch[Symbol.asyncDispose]());
  await clock.advance(120_000);
  t.strictSame(host.paths, [], "an empty node sends no probe");
  await runContainers(1);
  t.equal(isForwardingBlocked.get(), true);
  Object.assign(host, { verdict: "open", rules: "accept" });
  await clock.advance(70_000);
  t.equal(isForwardingBlocked.get(), false);
  host.verdict = "blocked";
  t.equal(await watch.refresh(new AbortController().signal), true, "doctor checks at once");
});

t.test("without a verdict, it tries each path and keeps the last result", async (t) => {
  const { host, watch, runContainers, isForwardingBlocked } = startWatch();
  t.teardown(() => watch[Symbol.asyncDispose]());
  await runContainers(1);
  Object.assign(host, { verdict: "unknown", rules: "other", paths: [] });
  await runContainers(2);
  t.strictSame(host.paths, ["172.17.0.2 > 172.17.0.3", "172.17.0.2 > 172.17.0.2"]);
  t.equal(isForwardingBlocked.get(), true);
});

t.test("with unchanged rules, it probes once an hour", async (t) => {
  const { host, watch, runContainers, clock } = startWatch();
  t.teardown(() => watch[Symbol.asyncDispose]());
  await runContainers(1);
  await runContainers(2);
  await clock.advance(150 * 60_000);
  t.equal(host.paths.length, 3);
});

t.test("probes without a verdict back off, until another container may give one", async (t) => {
  const { host, watch, runContainers, isForwardingBlocked, clock } = startWatch();
  t.teardown(() => watch[Symbol.asyncDispose]());
  host.verdict = "unknown";
  await runContainers(1);
  await clock.advance(150 * 60_000);
  t.ok(host.paths.length < 16, `${host.paths.length} probes`);
  host.verdict = "blocked";
  await runContainers(2);
  t.equal(isForwardingBlocked.get(), true);
});

t.test("icc: false is not reported as a firewall", async (t) => {
  const { watch, runContainers, isForwardingBlocked, runtime } = startWatch();
  t.teardown(() => watch[Symbol.asyncDispose]());
  runtime.isBridgeIsolated.set(true);
  await runContainers(2);
  t.equal(isForwardingBlocked.get(), false);
});
