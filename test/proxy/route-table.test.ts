import t from "tap";
import { nodeId, serviceKey, taskId } from "../../src/lib/index.ts";
import type { Backend, Endpoint } from "../../src/proxy/route-table.ts";
import {
  emptyTable,
  findFallbackEndpoints,
  flattenTable,
  type IndexedTable,
  indexTable,
  withoutNodes,
} from "../../src/proxy/table/indexed-table.ts";

const service = serviceKey("shop", "web");
const localEndpoint: Endpoint = {
  taskId: taskId("a"),
  target: 80,
  via: { kind: "local", address: "172.17.0.2", port: 80 },
};
const requested = { taskId: taskId("old"), target: 80, service };

function on(node: string): Endpoint {
  const via = { kind: "node", nodeId: nodeId(node), host: node, port: 7946 } as const;
  return { taskId: taskId(`on-${node}`), target: 80, via };
}

const web = (...endpoints: readonly Endpoint[]): Backend => ({ service, endpoints });

function table(byPort: readonly Backend[], byHost: readonly Backend[] = []): IndexedTable {
  return indexTable({
    ...flattenTable(emptyTable),
    publishedPorts: byPort.map((backend, i) => ({ port: 8080 + i, appProtocol: "auto", backend })),
    hostRoutes: byHost.map((backend, i) => ({ host: "a.example", path: `/${i}`, backend })),
  });
}

t.test("the empty table has no routes", async (t) => {
  const { publishedPorts, hostRoutes, local, silentNodes } = flattenTable(emptyTable);
  t.strictSame([...publishedPorts, ...hostRoutes, ...local, ...silentNodes], []);
});

t.test("findFallbackEndpoints prefers local replicas, and otherwise returns all", async (t) => {
  t.strictSame(findFallbackEndpoints(table([web(on("n2"), localEndpoint)]), requested), [
    localEndpoint,
  ]);
  t.strictSame(findFallbackEndpoints(table([], [web(on("n2"), on("n3"))]), requested), [
    on("n2"),
    on("n3"),
  ]);
});

t.test("findFallbackEndpoints requires the same service and container port", async (t) => {
  const others = [
    web(),
    web({ ...localEndpoint, target: 81 }),
    { ...web(localEndpoint), service: serviceKey("shop", "db") },
  ];
  t.strictSame(findFallbackEndpoints(table(others), requested), []);
  t.strictSame(findFallbackEndpoints(table([...others, web(on("n2"))]), requested), [on("n2")]);
  t.strictSame(
    findFallbackEndpoints(table([web(localEndpoint)]), { ...requested, service: undefined }),
    [],
  );
});

t.test("findFallbackEndpoints returns none for a replica that is still routed", async (t) => {
  t.strictSame(
    findFallbackEndpoints(table([web(on("n2"), localEndpoint)]), {
      ...requested,
      taskId: localEndpoint.taskId,
    }),
    [],
  );
});

t.test("withoutNodes drops the nodes' endpoints and lists each node once", async (t) => {
  const [n2, n4] = [nodeId("n2"), nodeId("n4")];
  const after = withoutNodes(table([web(localEndpoint, on("n2"), on("n3"))], [web(on("n2"))]), [
    n2,
  ]);
  t.strictSame(after, {
    ...table([web(localEndpoint, on("n3"))], [web()]),
    head: { ...emptyTable.head, removedNodes: [n2] },
  });
  t.strictSame(withoutNodes(after, [n4, n2]), {
    ...after,
    head: { ...emptyTable.head, removedNodes: [n2, n4] },
  });
});
