import t from "tap";
import type { LiveTask } from "../../../src/api/contract/index.ts";
import { randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { alertRow, document, mirrorOf, node, put, service, task } from "./rows.ts";

t.test("a mirror after random changes equals a snapshot of the result", async (t) => {
  const random = seededRandom(23);
  const below = (limit: number) => randomBelow(random, limit);
  const mirror = mirrorOf({});
  const truth = new Map<string, LiveTask>();
  for (let step = 0; step < 2_000; step += 1) {
    const id = `t${below(60)}`;
    const row = task(`${"abc"[below(3)]}.${below(12)}`, {
      id,
      node: `n${below(3)}`,
      restarts: step,
    });
    const isGone = below(4) === 0;
    if (isGone) truth.delete(id);
    else truth.set(id, row);
    mirror.apply(document("changes", { tasks: isGone ? { put: [], gone: [id] } : put(row) }));
  }
  const { all } = mirrorOf({ tasks: put(...truth.values()) }).tasks;
  t.equal(all.length, truth.size);
  t.strictSame(mirror.tasks.all, all);
  t.strictSame(
    mirror.tasksOf("shop/b"),
    all.filter(({ service }) => service === "b"),
  );
  t.strictSame(
    mirror.tasksOn("n2"),
    all.filter(({ node }) => node === "n2"),
  );
});

t.test("a change touches only a few of 5,000 tasks", async (t) => {
  const seen = new Set<string>();
  const tasks = Array.from({ length: 5_000 }, (_, index) => {
    const row = task(`s${index % 50}.${index}`, { node: `n${index % 100}` });
    return new Proxy(row, { get: (_, key) => seen.add(row.id) && Reflect.get(row, key) });
  });
  const mirror = mirrorOf({ tasks: put(...tasks) });
  seen.clear();
  mirror.apply(document("changes", { tasks: put(task("s7.107", { node: "n7", restarts: 1 })) }));
  t.ok(seen.size < 40, `${seen.size} rows`);
  t.equal(mirror.tasks.get("id-s7.107")?.restarts, 1);
});

t.test("a list gets a new identity exactly when one of its rows changes", async (t) => {
  const mirror = mirrorOf({ tasks: put(task("web.1"), task("api.1", { node: "n2" })) });
  const lists = () => ({
    tasks: mirror.tasks.all,
    web: mirror.tasksOf("shop/web"),
    api: mirror.tasksOf("shop/api"),
    n1: mirror.tasksOn("n1"),
    n2: mirror.tasksOn("n2"),
    empty: mirror.tasksOn("n3"),
    services: mirror.services.all,
  });
  const differAfter = (changes: Parameters<typeof document>[1]) => {
    const before = new Set<unknown>(Object.values(lists()));
    mirror.apply(document("changes", changes));
    return Object.entries(lists()).flatMap(([name, list]) => (before.has(list) ? [] : name));
  };
  t.strictSame(differAfter({ tasks: put(task("web.1", { restarts: 1 })) }), ["tasks", "web", "n1"]);
  t.strictSame(differAfter({ tasks: put(task("web.2")) }), ["tasks", "web", "n1"]);
  t.strictSame(differAfter({ tasks: { put: [], gone: ["id-web.2"] } }), ["tasks", "web", "n1"]);
  t.strictSame(differAfter({ nodes: put(node("n1")) }), []);
});

t.test("rows are in natural order, and alerts by severity", async (t) => {
  const mirror = mirrorOf({
    nodes: put(node("n10"), node("n2")),
    tasks: put(task("web.10"), task("web.2")),
    attention: put(alertRow("node/a", { severity: "warning" }), alertRow("node/z")),
  });
  const ids = [mirror.nodes, mirror.tasks, mirror.alerts].map(({ all }) =>
    all.map(({ id }) => id).join(" "),
  );
  t.strictSame(ids, ["id-n2 id-n10", "id-web.2 id-web.10", "node/z node/a"]);
});

t.test("a snapshot replaces all rows", async (t) => {
  const mirror = mirrorOf({ services: put(service("web")), tasks: put(task("web.1")) });
  mirror.apply(document("snapshot", { services: put(service("api")) }));
  t.strictSame(mirror.services.all, [service("api")]);
  t.strictSame([mirror.tasks.all, mirror.tasksOf("shop/web"), mirror.tasksOn("n1")], [[], [], []]);
});

t.test("natural order does not depend on insertion order", async (t) => {
  const names = ["s", "s-1", "s5", "s5-b9", "s5-b10", "s5a", "s49", "s50", "s100", "sa"];
  const random = seededRandom(5);
  for (let round = 0; round < 20; round += 1) {
    const mixed: string[] = [];
    for (const name of names) mixed.splice(randomBelow(random, mixed.length + 1), 0, name);
    const { services, tasks } = mirrorOf({
      services: put(...mixed.map((name) => service(name))),
      tasks: put(...mixed.map((name) => task(`${name}.1`))),
    });
    const shown = [services.all.map((each) => each.name), tasks.all.map((each) => each.service)];
    t.strictSame(shown, [names, names]);
  }
});
