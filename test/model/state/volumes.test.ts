import t from "tap";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import {
  type Command,
  isLocalVolume,
  namedStorageWithoutClaims,
  neededVolumesOn,
} from "../../../src/model/state/index.ts";
import { applyAll, serviceSpec, task, template, updateTasks } from "../../builders.ts";
import { put, stateAfter, web } from "./states.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const volume = (source: string) =>
  ({ kind: "volume", source, target: `/${source}`, readOnly: false }) as const;
const withData = template({ mounts: [volume("data")] });
const createTask = (slot: number, node = n1) =>
  updateTasks({ create: [task({ id: taskId(`t${slot}`), slot, nodeId: node })] });
const forget = (slot: number) => updateTasks({ forget: [taskId(`t${slot}`)] });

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

t.test("a volume is located where its slot first ran, while that node is a member", async (t) => {
  const state = stateAfter(
    put({ template: withData }),
    createTask(1),
    createTask(2, n2),
    forget(1),
    createTask(1, n2),
  );
  t.strictSame(Object.fromEntries(state.volumeHomes), { "data#1": n1, "data#2": n2 });
  const { volumeHomes } = applyAll([{ kind: "remove_node", nodeId: n1 }], state);
  t.strictSame(Object.fromEntries(volumeHomes), { "data#2": n2 });
});

t.test("the newest 20,000 legacy volume locations are kept", async (t) => {
  const volumeHomes = new Map(Array.from({ length: 19_999 }, (_, i) => [`old#${i}`, n1]));
  const state = { ...stateAfter(put({ template: withData })), volumeHomes };
  const ends = (...plans: readonly Command[]) => {
    const keys = [...applyAll(plans, state).volumeHomes.keys()];
    return [keys[0], keys.at(-1)];
  };
  t.strictSame(ends(createTask(1)), ["old#0", "data#1"]);
  t.strictSame(ends(createTask(1), createTask(2)), ["old#1", "data#2"]);
});

t.test("neededVolumesOn lists volumes in order, with the services that need them", async (t) => {
  const both = template({ mounts: [volume("logs"), volume("data")] });
  const state = stateAfter(
    put({ template: both }),
    put({ name: "api", template: withData }),
    put({ name: "plain" }),
    createTask(1),
  );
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
    const isNeeded = (...plans: readonly Command[]) =>
      neededVolumesOn(stateAfter(put({ mode, template: withData }), ...plans), [n1]).length > 0;
    t.strictSame(
      [1, 2, 3, 4].filter((slot) => isNeeded(createTask(slot), forget(slot))),
      slots,
    );
    t.equal(isNeeded(createTask(4)), true, "a task that is left after scaling down");
  }
});
