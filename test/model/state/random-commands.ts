import { nodeId, randomBelow, seededRandom, serviceKey, taskId } from "../../../src/lib/index.ts";
import type { ClusterState, Command } from "../../../src/model/state/index.ts";
import { clusterNode, serviceSpec, template } from "../../builders.ts";

/** Random commands on few names, in an address range that they often exhaust. */
export function* randomCommands(
  seed: number,
  rules: number,
  current: () => ClusterState,
): Generator<Command> {
  const random = seededRandom(seed);
  const below = (limit: number) => randomBelow(random, limit);
  const pick = <T>(items: readonly T[]) => items[below(items.length)] as T;
  const some = <T>(items: Iterable<T>, oneIn: number) =>
    [...items].filter(() => below(oneIn) === 0);
  const names = ["a", "b", "c", "d", "e"];
  const anyKey = () => serviceKey("shop", pick(names));
  const anySecret = () => ({ kind: "secret", name: pick(["x", "y", "z"]) });
  const anyNode = () => `n${2 + below(4)}`;
  const anyReplicas = () => below(below(3) === 0 ? 200 : 4);
  let serial = 0;

  const spec = (name: string) => {
    const values = some(current().values?.values() ?? [], 3).map(({ kind, name, versions }) => {
      return { kind, name, version: versions.at(-1)?.version, target: `/run/${name}` };
    });
    const mode = pick([
      { kind: "replicated", replicas: anyReplicas() },
      { kind: "global" },
      { kind: "replicated-job", completions: 3, parallelism: 2, retries: 1 },
    ] as const);
    return serviceSpec({
      name,
      mode,
      template: template({ image: `app:${below(30)}`, values } as never),
    });
  };
  const putServices = () => ({
    kind: "put_services",
    specs: some(names, 3).map(spec),
    remove: some(current().services.keys(), 25),
  });
  const updateTasks = () => {
    const { services, tasks, nodes } = current();
    const create = some(services, 2).flatMap(([service, { revision }]) =>
      some(nodes.keys(), 2).map((nodeId) => ({
        ...{ id: taskId(`t${below(10)}${serial++}`), service, revision, nodeId },
        ...{ slot: 1 + below(300), desired: "running", createdAtMs: 0, reason: "" },
      })),
    );
    const stop = some(tasks.keys(), 4).map((id) => ({ id, reason: "" }));
    const results = some(tasks.keys(), 9).map((id) => ({
      id,
      result: { outcome: "failed", atMs: 0, message: "" },
    }));
    return {
      kind: "update_tasks",
      basedOn: {},
      create,
      stop,
      results,
      forget: some(tasks.keys(), 4),
      rollouts: [],
    };
  };
  const putValue = () => ({
    ...{ kind: "put_value", value: anySecret(), version: ++serial },
    ...{
      body: { kind: "sealed", key: "k", box: "b" },
      isStaged: below(3) === 0,
      goesWithUsers: below(4) > 0,
    },
  });
  const choices = [
    ...[putServices, putServices, updateTasks, updateTasks, updateTasks, putValue],
    () => ({ kind: "scale_service", service: anyKey(), replicas: anyReplicas() }),
    () => ({ kind: "roll_back_service", service: anyKey() }),
    () => ({ kind: "remove_services", services: some(current().services.keys(), 10) }),
    () => ({ kind: "remove_value", value: anySecret() }),
    () => ({ kind: "admit_node", node: clusterNode(anyNode()), tokenId: "join" }),
    () => ({ kind: "remove_node", nodeId: nodeId(anyNode()) }),
  ];

  yield {
    kind: "bootstrap",
    clusterId: "c",
    node: clusterNode("n1"),
    rules,
    addressRange: "198.18.0.0/23",
  };
  yield {
    kind: "put_token",
    token: { id: "join", role: "node", secretHash: "0".repeat(64), expiresAtMs: 9, createdAtMs: 0 },
  };
  for (;;) yield { nowMs: 0, ...pick<() => object>(choices)() } as Command;
}
