import t from "tap";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import {
  type Command,
  isLocalVolume,
  namedStorageWithoutClaims,
  neededVolumesOn,
} from "../../../src/model/state/index.ts";
import { serviceSpec, task, template, updateTasks, withVolumeData } from "../../builders.ts";
import { put, stateAfter, web } from "./states.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const volume = (source: string) =>
  ({ kind: "volume", source, target: `/${source}`, readOnly: false }) as const;
const withData = template({ mounts: [volume("data")] });
const createTask = (slot: number) =>
  updateTasks({ create: [task({ id: taskId(`t${slot}`), slot, nodeId: n1 })] });

t.test("only named volumes pin a task, and never in a global service", async (t) => {
  const mixed = template({
    mounts: [
      volume("data"),
      { ...volume("etc"), kind: "bind" },
      { ...volume("tmp"), source: undefined },
    ],
  });
  const bound = (spec: Parameters<typeof namedStorageWithoutClaims>[0]) =>
    namedStorageWithoutClaims(spec, mixed, 2)
      .filter(isLocalVolume)
      .map(({ name, slot }) => [name, slot]);
  t.strictSame(bound(serviceSpec()), [["data", 2]]);
  t.strictSame(bound({ ...serviceSpec(), mode: { kind: "global" } }), []);
});

t.test("neededVolumesOn lists volumes in order, with the services that need them", async (t) => {
  const both = template({ mounts: [volume("logs"), volume("data")] });
  const deployed = stateAfter(
    put({ template: both }),
    put({ name: "api", template: withData }),
    put({ name: "plain" }),
  );
  const state = withVolumeData(withVolumeData(deployed, "logs", 1, n1), "data", 1, n1);
  t.strictSame(neededVolumesOn(state, [n2, n1]), [
    { volume: "data", services: ["shop/api", web] },
    { volume: "logs", services: [web] },
  ]);
  t.strictSame(neededVolumesOn(state, [n2]), []);
});

t.test("data is needed for each slot that a service has or would start with", async (t) => {
  for (const [mode, slots] of [
    [{ kind: "replicated", replicas: 0 }, [1]],
    [{ kind: "replicated", replicas: 2 }, [1, 2]],
    [{ kind: "replicated-job", completions: 3, parallelism: 1, retries: 0 }, [1, 2, 3]],
  ] as const) {
    const isNeeded = (slot: number, ...plans: readonly Command[]) => {
      const state = stateAfter(put({ mode, template: withData }), ...plans);
      return neededVolumesOn(withVolumeData(state, "data", slot, n1), [n1]).length > 0;
    };
    t.strictSame(
      [1, 2, 3, 4].filter((slot) => isNeeded(slot)),
      slots,
    );
    t.equal(isNeeded(4, createTask(4)), true, "a task that is left after scaling down");
  }
});
