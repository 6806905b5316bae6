import t from "tap";
import { taskId } from "../../../src/lib/index.ts";
import { task } from "../../builders.ts";
import { AgentHarness } from "../harness.ts";

t.test("a CPU limit is clamped to the range that the host supports", async (t) => {
  for (const [cpuMillis, given] of [
    [8_000, 4_000],
    [1_500, 1_500],
    [1, 10],
  ]) {
    await using harness = new AgentHarness({ template: { limits: { cpuMillis } } });
    await harness.start();
    t.equal(harness.host.containers[0]?.request.template.limits.cpuMillis, given);
  }
});

t.test("no two containers are given the same named resource", async (t) => {
  const replica = (slot: number) => task({ id: taskId(`t${slot}`), slot });
  const resources = [
    { kind: "gpu", count: 4, names: ["a", "b", "c", "d"] },
    { kind: "license", count: 9 },
  ];
  await using harness = new AgentHarness({
    tasks: [1, 2, 3].map(replica),
    template: {
      genericResources: [
        { kind: "gpu", count: 2 },
        { kind: "license", count: 3 },
      ],
    },
    host: { info: { equipment: { drivers: [], resources } }, startDelayMs: 10 },
  });
  const given = (kind: string) =>
    harness.host.containers.map(
      ({ request }) => request.template.environment[`DOCKER_RESOURCE_${kind}`],
    );
  const { statuses } = await harness.start();
  await harness.clock.advance(100);
  t.strictSame(given("GPU"), ["a,b", "c,d"]);
  t.strictSame(given("LICENSE"), ["3", "3"]);
  t.match(statuses.get()[2]?.message, "The task needs 2 gpu");
  harness.setTasks(replica(2), replica(3));
  await harness.clock.advance(2_000);
  t.strictSame(given("GPU"), ["c,d", "a,b"]);
});
