import t from "tap";
import { deriveCommittedEvents } from "../../../src/features/events/committed-events.ts";
import { toPublicAlert } from "../../../src/features/notifications/public-alert.ts";
import { AlertHarness } from "../../features/alerts/alert-harness.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { SourceWorld } from "./controller/world.ts";

t.test("a failure raises one alert across commits, without its message for viewers", async (t) => {
  await using world = new SourceWorld();
  const harness = new AlertHarness(new FakeCluster(["n1"]));
  const causesAfter = async (seconds: number, audience?: "viewer") => {
    await world.run(seconds);
    harness.inputOverrides = { state: world.state.get(), nowMs: world.clock.now(), audience };
    return harness.alerts().flatMap(({ object, cause }) => (object === "source/shop" ? cause : []));
  };
  const failed = "Commit broken cannot be deployed to shop";
  world.head = "broken";
  world.put();
  t.strictSame(await causesAfter(2), [`${failed}: the file is broken.`]);
  world.push("a");
  t.strictSame(await causesAfter(1, "viewer"), [`${failed}.`], "until a sync succeeds");
  t.strictSame(await causesAfter(3), []);
  world.isServerDown = true;
  world.push("a");
  t.strictSame(await causesAfter(20), [], "a short outage raises none");
  t.strictSame(await causesAfter(20, "viewer"), ["The source shop cannot read its branch main."]);
  world.put({ isSuspended: true });
  t.strictSame(await causesAfter(1), []);
});

t.test("a notification names the commit that failed, but does not quote the error", async (t) => {
  await using world = new SourceWorld();
  world.head = "broken";
  world.put();
  await world.run(2);
  const harness = new AlertHarness(new FakeCluster(["n1"]));
  harness.inputOverrides = {
    state: world.state.get(),
    nowMs: world.clock.now(),
    audience: "external",
  };
  const sent = harness
    .alerts()
    .map(toPublicAlert)
    .find(({ reason }) => reason === "sync_failed");
  t.equal(sent?.summary, "Commit broken cannot be deployed to shop.");
});

t.test("a sync, a lasting failure, a suspension and a removal are one event each", async (t) => {
  await using world = new SourceWorld();
  const reasons: string[] = [];
  const commit = world.commit.bind(world);
  world.commit = (command) => {
    const before = world.state.get();
    const outcome = commit(command);
    const events = deriveCommittedEvents(
      { before, after: world.state.get(), command },
      { timeMs: 0 },
    );
    reasons.push(
      ...events.flatMap(({ object, reason }) => (object.kind === "source" ? reason : [])),
    );
    return outcome;
  };
  world.put();
  await world.run(5);
  world.push("refused");
  await world.run(2_000);
  world.put({ isSuspended: true });
  world.put();
  world.commit({ kind: "remove_namespace", namespace: "shop" });
  t.strictSame(reasons, [
    "Synced",
    "SyncFailed",
    "SourceSuspended",
    "SourceResumed",
    "SourceRemoved",
  ]);
});
