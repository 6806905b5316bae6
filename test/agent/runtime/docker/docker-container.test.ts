import t from "tap";
import { containerLabels } from "../../../../src/agent/runtime/container-labels.ts";
import { parseContainerInspection } from "../../../../src/agent/runtime/io/docker/containers/docker-container.ts";

function stateWhileRemoved(StartedAt: string) {
  return parseContainerInspection({
    Id: "c1",
    State: { Status: "removing", ExitCode: 0, StartedAt },
    Config: { Labels: { [containerLabels.taskId]: "5ywhjyygymon" } },
    HostConfig: {},
    NetworkSettings: {},
  })?.container.state.kind;
}

t.test("a container removed before it started is created, not exited with 0", async (t) => {
  t.equal(stateWhileRemoved("0001-01-01T00:00:00Z"), "created");
  t.equal(stateWhileRemoved("2026-01-01T00:00:00Z"), "exited");
});
