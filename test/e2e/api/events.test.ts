import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { EventView, TaskView } from "../../../src/api/contract/index.ts";
import { docker, testImage } from "../../agent/runtime/docker-fixture.ts";
import { matchWhole } from "../../match-whole.ts";
import { until, untilValue } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { shell, whyNoNode } from "../one-node.ts";
import { startCluster } from "../process-cluster.ts";

/** Events of real containers, read from either daemon. */

const skip = await whyNoNode();

/** Healthy until /sick exists. */
const check = {
  test: ["CMD-SHELL", "test ! -e /sick || { echo the disk is sick; exit 7; }"],
  interval: "1s",
  timeout: "5s",
  retries: 1,
};

t.test("events of two daemons", { skip, timeout: 380_000 }, async (t) => {
  const directory = shortDirectory(t);
  const nodes = [1, 2].map((number) => {
    const address = `127.0.75.${number}`;
    return new DemoNode({ name: `n${number}`, address, directory, runtime: "docker" });
  });
  const [n1, n2] = nodes as [DemoNode, DemoNode];
  t.teardown(async () => {
    await n1.skein("down", "-n", "kinds");
    for (const node of nodes) await node.remove();
  });
  await startCluster(nodes);

  const listEvents = (node: DemoNode, ...args: readonly string[]) =>
    node.json<EventView[]>("events", ...args);
  const up = async (services: Readonly<Record<string, object>>, ...flags: readonly string[]) => {
    const file = join(directory, "compose.yaml");
    const all = Object.entries(services).map(([name, service]) => [
      name,
      { image: testImage, stop_grace_period: "1s", ...service },
    ]);
    writeFileSync(file, JSON.stringify({ name: "kinds", services: Object.fromEntries(all) }));
    return await n1.skein("up", "-f", file, ...flags);
  };
  /** Polls an object's events until they pass `test`, and returns them in order. */
  const untilEvents = (node: DemoNode, object: string, test: (list: EventView[]) => boolean) =>
    untilValue(`the events of ${object}`, () => listEvents(node, object), test, { pollMs: 500 });
  const has = (list: readonly EventView[], reason: string) =>
    list.some((event) => event.reason === reason);

  await t.test(
    "a failed probe produces Unhealthy with its output, then Restarted and Healthy",
    async (t) => {
      const result = await up({ sick: { ...shell("exec sleep 1000"), healthcheck: check } });
      t.equal(result.status, 0, result.stderr);
      const [{ containerId = "", node = "" } = {}] = await n1.json<TaskView[]>("ps", "sick");
      await docker("exec", containerId ?? "", "touch", "/sick");
      // Query the other daemon: observed events are available from any node.
      const peer = node === "n1" ? n2 : n1;
      const list = await untilEvents(
        peer,
        "sick.1",
        (all) => all.at(-1)?.reason === "Healthy" && has(all, "Unhealthy"),
      );
      t.strictSame(
        list.map(({ reason }) => reason),
        ["Placed", "Started", "Healthy", "Unhealthy", "Restarted", "Started", "Healthy"],
      );
      const [, , , unhealthy, restarted] = list;
      t.match(unhealthy, { type: "Warning", node, message: /exit code 7\. the disk is sick/ });
      t.match(restarted?.message, /is unhealthy: .*the disk is sick.* Restart 1, at once/);
      t.strictSame(
        await listEvents(peer === n1 ? n2 : n1, "sick.1"),
        list,
        "both nodes return the same events",
      );
    },
  );

  let failedOn = "";
  await t.test(
    "a crashing task is restarted with backoff, marked failed and rescheduled",
    async (t) => {
      await up({ crash: shell("sleep 0.3; exit 3") }, "--no-wait");
      const list = await untilEvents(n2, "crash.1", (all) => has(all, "Moved"));
      const moved = list.findIndex(({ reason }) => reason === "Moved");
      const before = list.slice(0, moved);
      failedOn = before[0]?.node ?? "";
      const pauses = before
        .filter(({ reason }) => reason === "Restarted")
        .map(({ message }) => /exit code 3\)\. Restart \d+, (.*)\.$/.exec(message)?.[1]);
      matchWhole(t, pauses, ["at once", ...Array.from({ length: 4 }, () => /^in [\d.]+ s$/)]);
      t.ok(before.every(({ node }) => node === failedOn || node === null));
      matchWhole(
        t,
        before.filter(({ reason }) => reason === "Failed"),
        [{ message: /exit code 3/ }],
      );
      matchWhole(
        t,
        before.filter(({ reason }) => reason === "Stopping"),
        [{ isAgreed: true }],
      );
      t.not(list[moved]?.node, failedOn);
      t.match(list[moved]?.message, new RegExp(`^From ${failedOn} to n\\d\\.`));
      const why = await n1.skein("why", "crash.1");
      t.match(why.stdout, /Moved +From n\d to n\d\. .*log index \d+/, "skein why shows the move");
    },
  );

  await t.test("skein why --at shows a past placement", async (t) => {
    const [placed] = await listEvents(n1, "crash.1");
    const at = new Date(Date.parse(placed?.time ?? "") + 100).toISOString();
    const then = await n2.skein("why", "crash.1", "--at", at);
    t.equal(then.status, 0, then.stderr);
    t.match(then.stdout, new RegExp(`^crash\\.1 +\\w+ on ${failedOn}, placed `, "m"));
    t.match(then.stdout, /Placed +Fills an empty slot .*log index/);
    t.notMatch(then.stdout, /Moved/, "later events are excluded");
    t.equal((await n2.skein("why", "crash.1", "--at", "2001-01-01T00:00:00Z")).status, 6);
    t.equal((await n2.skein("why", "crash.1", "--at", "soon")).status, 2);
  });

  await t.test("events survive a daemon restart without duplicates", async (t) => {
    await n1.skein("rm", "crash");
    const kept = await untilEvents(n1, "sick.1", (all) => all.length === 7);
    await n1.stop("SIGKILL");
    await n1.start(undefined);
    await sleep(2_000);
    t.strictSame(await untilEvents(n1, "sick.1", (all) => all.length >= 7), kept);
    const all = await listEvents(n1);
    const committed = all.filter(({ isAgreed }) => isAgreed).map(({ id }) => id);
    t.equal(new Set(committed).size, committed.length);
    t.ok(has(all, "ClusterCreated"));
  });

  await t.test(
    "following streams events from all nodes, and reports an unreachable one",
    async (t) => {
      const ending = new AbortController();
      const client = createApiClient(socketTransport(n1.socketPath));
      const query = { object: "", reason: "", limit: 1_000, since: new Date().toISOString() };
      const received: EventView[] = [];
      const missing: string[] = [];
      const following = (async () => {
        for await (const part of client.stream("watchEvents", { query, signal: ending.signal })) {
          received.push(...part.events);
          missing.push(...part.unreachable);
        }
      })().catch(() => undefined);
      await up({
        sick: { ...shell("exec sleep 1000"), healthcheck: check },
        fine: shell("exec sleep 1000"),
      });
      const hasEvent = (reason: string) =>
        received.some((event) => event.reason === reason && event.service === "fine");
      await until("Placed and Started", () => hasEvent("Placed") && hasEvent("Started"));
      await n2.stop("SIGKILL");
      await until("n2 to be unreachable", () => missing.includes("n2"));
      const { stderr } = await n1.skein("events", "--tail", "1");
      t.match(stderr, /events are missing from unreachable nodes: n2/);
      ending.abort();
      await following;
      t.equal(new Set(received.map(({ id }) => id)).size, received.length, "no duplicates");
      await n2.start(undefined);
    },
  );
});
