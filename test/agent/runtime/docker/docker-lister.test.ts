import t from "tap";
import { containerLabels } from "../../../../src/agent/runtime/container-labels.ts";
import { parseContainerInspection } from "../../../../src/agent/runtime/io/docker/containers/docker-container.ts";
import { DockerLister } from "../../../../src/agent/runtime/io/docker/containers/docker-lister.ts";
import { InspectionCache } from "../../../../src/agent/runtime/io/docker/containers/inspection-cache.ts";

t.test("an image's check that has failed in a pause is inconclusive, until the next", async (t) => {
  const [pausedAt, laterAt] = ["2026-01-01T00:00:10Z", "2026-01-01T00:00:40Z"];
  let checkedAt = pausedAt;
  const inspect = async () => {
    const Log = [{ ExitCode: -1, Output: "", Start: checkedAt, End: checkedAt }];
    return parseContainerInspection({
      Id: "c1",
      State: { Status: "running", Health: { Status: "unhealthy", Log } },
      Config: { Labels: { [containerLabels.taskId]: "5ywhjyygymon" } },
      HostConfig: {},
      NetworkSettings: {},
    });
  };
  const inspections = new InspectionCache();
  inspections.setConnected(true);
  const lister = new DockerLister({
    engine: { listContainers: async () => [{ Id: "c1", State: "running", Labels: {} }] },
    labels: [],
    containers: { inspect },
    inspections,
    restartDetector: { classifyExits: async (listed: unknown) => listed },
    pauses: { overlaps: (startMs: number) => startMs === Date.parse(pausedAt) },
    clock: { monotonic: () => Date.parse(checkedAt) * 1_000 },
  } as never);
  const isInconclusive = async () => {
    const [container] = await lister.list({ signal: new AbortController().signal });
    return container?.imageHealth?.isInconclusive;
  };
  t.equal(await isInconclusive(), true);
  checkedAt = laterAt;
  t.equal(await isInconclusive(), undefined, "although the engine has sent no event");
});
