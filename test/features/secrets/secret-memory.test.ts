import t from "tap";
import { type Container, containerLabels } from "../../../src/agent/runtime/index.ts";
import { selectSecretFiles } from "../../../src/features/secrets/io/secret-memory.ts";
import { TaskMemory } from "../../../src/features/secrets/io/task-memory.ts";
import { taskId } from "../../../src/lib/index.ts";
import { resolveNodePaths } from "../../../src/node/paths.ts";
import { template } from "../../builders.ts";

const options = { signal: new AbortController().signal };

t.test("after a reboot, secret files return to where the container mounts them", async (t) => {
  const locations = { own: "/absent/own", shared: "/absent/shared", prepareOwn: async () => true };
  const request = { taskId: taskId("t1"), name: "web", labels: {}, template: template() };
  const common = { taskId: request.taskId, state: { kind: "created" } };
  const containers = [
    { ...common, id: "from-0.3", labels: {} },
    { ...common, id: "current", labels: { [containerLabels.secretFiles]: locations.own } },
  ] as Container[];
  const context = {
    paths: resolveNodePaths("/srv/skein"),
    runtime: { list: async () => containers },
  };
  const memory = new TaskMemory(locations);
  const select = (reuseId: string) =>
    selectSecretFiles(context, memory, { ...request, reuseId }, options);
  t.equal(await select("from-0.3"), memory.shared);
  t.equal(await select("current"), memory.own);
  t.equal(await select("removed"), memory.own);
});
