import t from "tap";
import { finishSteps } from "../../src/lib/steps.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { releasesOf } from "../../src/model/state/releases/release.ts";
import { listStorePeers } from "../../src/model/state/volumes/store-members.ts";
import { whatIf } from "../../src/scheduler/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { type Change, keyOf, member, Store, three } from "./fake-store.ts";

/** The members of a store take turns, however they are stopped. */

const { update } = serviceSpec();

/** Nothing but their image and mount target suggests that these belong together. */
const databases = ["auth-db", "orders-db", "stats-db"];

function countKept(before: readonly string[], store: Store): number {
  return store.taskIds.filter((id) => before.includes(id)).length;
}

const stops: Record<string, (store: Store) => void> = {
  "a new image": (store) => store.deploy({ image: "db:2" }),
  "a new variable": (store) => store.deploy({ environment: { PASSWORD: "2" } }),
  "a restart": (store) => {
    for (const service of three.map(keyOf))
      store.submit({ kind: "steer_service", service, action: "restart", nowMs: store.now });
  },
};

for (const [what, stop] of Object.entries(stops)) {
  t.test(`${what} stops one member at a time`, (t) => {
    const store = new Store();
    const before = store.taskIds;
    stop(store);
    t.equal(store.fewestUp(), 2);
    t.equal(countKept(before, store), 0);
    t.end();
  });
}

t.test("of two members, one keeps serving during an update", (t) => {
  const store = new Store(["db1", "db2"]);
  store.deploy({ image: "db:2" });
  t.equal(store.fewestUp(), 1);
  t.strictSame(store.images, ["db:2", "db:2"]);
  t.end();
});

t.test("the next member stops when the last has served for its monitor period", (t) => {
  const store = new Store();
  store.deploy({ image: "db:2" });
  store.run(1_000);
  t.match(store.waitOf("db2"), {
    reason: "awaiting_member",
    message: "shop/db2.1 waits until db1 serves again, because the members of a store take turns.",
  });
  while (store.up.length < 3) store.run(250);
  t.equal(store.fewestUp(update.monitorMs - 250), 3);
  store.run(750);
  t.strictSame(store.up, ["db1", "db3"]);
  t.end();
});

t.test("a start-first update replaces one member at a time", (t) => {
  const store = new Store();
  store.deploy({ image: "db:2", spec: { update } });
  let most = 0;
  store.run(60_000, () => {
    most = Math.max(most, three.flatMap((name) => store.running(keyOf(name))).length);
  });
  t.equal(most, 4);
  t.strictSame(store.images, ["db:2", "db:2", "db:2"]);
  t.end();
});

t.test("members that restart with a dependency take turns", (t) => {
  const dependsOn = [
    { service: "web", condition: "started", isRequired: true, restart: true } as const,
  ];
  const store = new Store(three, {}, { spec: { dependsOn } });
  store.put();
  store.run(20_000);
  const before = store.taskIds;
  store.put({ template: template({ image: "web:2" }) });
  t.equal(store.fewestUp(), 2);
  t.equal(countKept(before, store), 0);
  t.end();
});

t.test("members on shared storage leave drained nodes in turn", (t) => {
  const shared = (name: string): Change => ({
    mounts: [
      {
        kind: "volume",
        source: name,
        target: "/data",
        readOnly: false,
        driver: { name: "local", options: { type: "nfs", device: `:/${name}` } },
      },
    ],
  });
  const store = new Store(three, {}, shared);
  const before = store.taskIds;
  for (const name of ["db1", "db2"]) store.drain(store.taskOf(name).nodeId);
  const { state, observations, now } = store;
  const predicted = finishSteps(
    whatIf({ state, observations, now }, { commands: [], kill: [], addNodes: [] }),
  );
  t.equal(predicted.kind === "planned" && predicted.explanations.size, 0, "a what-if sees the end");
  t.equal(store.fewestUp(), 2);
  t.equal(countKept(before, store), 1);
  t.end();
});

t.test("locks that are taken at once stop their members in turn", (t) => {
  const store = new Store();
  for (const name of three) store.lock(name);
  for (const name of three) {
    store.run(20_000, () => t.ok(store.up.length >= 2));
    t.strictSame(
      store.up,
      three.filter((other) => other !== name),
    );
    store.submit({ kind: "unlock_volumes", id: name });
  }
  t.end();
});

t.test("one lock stops all members that it covers", (t) => {
  const store = new Store();
  store.lock("db1", "db2");
  store.run(1_000);
  t.strictSame(store.up, ["db3"]);
  t.end();
});

t.test("an update waits for a member that is being backed up", (t) => {
  const store = new Store();
  store.lock("db3");
  store.deploy({ image: "db:2" });
  store.run(300_000);
  t.strictSame(store.up, ["db1", "db2"]);
  t.match(store.waitOf("db1"), { reason: "awaiting_member" });
  t.end();
});

for (const names of [three, ["db1", "db2"], databases]) {
  for (const behaviour of ["fails", "crashes", "dies"] as const) {
    for (const failureAction of ["rollback", "pause", "continue"] as const) {
      // Separate databases do not wait for one that is down.
      if (names === databases && failureAction === "continue") continue;
      const name = `an image that ${behaviour} reaches one of ${names.join(", ")} (${failureAction})`;
      t.test(name, (t) => {
        const store = new Store(names, {
          behaviourOf: (image) => (image === "db:2" ? behaviour : "serves"),
        });
        const before = store.taskIds;
        const spec = { update: { ...update, order: "stop-first", failureAction } } as const;
        store.deploy({ image: "db:2", spec });
        t.equal(store.fewestUp(), names.length - 1);
        t.equal(countKept(before, store), names.length - 1);
        t.has(releasesOf(store.state, "shop").at(-1), {
          outcome: "rolled_back",
          failedService: names[0],
        });

        store.deploy({ image: "db:3" });
        store.run(60_000);
        t.strictSame(new Set(store.images), new Set(["db:3"]));
        t.end();
      });
    }
  }
}

t.test("an updated member stays and is named if the one that fails does not go back", (t) => {
  const store = new Store(three, {
    behaviourOf: (image, { service }) =>
      image === "db:2" && service === keyOf("db2") ? "fails" : "serves",
  });
  const spec = { update: { ...update, order: "stop-first", failureAction: "pause" } } as const;
  store.deploy((name) => ({ image: "db:2", spec: name === "db2" ? spec : {} }));
  t.equal(store.fewestUp(), 2);
  const revisions = ["db1", "db3"].map((name) => store.taskOf(name).revision);
  t.strictSame(revisions, [2, 1]);
  const release = releasesOf(store.state, "shop").at(-1);
  t.equal(release?.outcome, "rolled_back");
  t.strictSame(
    release?.members.map(({ exception }) => exception),
    ["store", "failure_action", undefined],
  );
  t.equal(store.waitOf("db1"), undefined);

  store.submit({ kind: "roll_back_service", service: keyOf("db1"), nowMs: store.now });
  t.equal(store.fewestUp(), 2);
  t.match(store.waitOf("db1")?.message, "Roll it back: skein rollback shop/db2.");
  t.end();
});

t.test("without releases, the other members wait after a failure", (t) => {
  const store = new Store(three, {
    behaviourOf: (image) => (image === "db:2" ? "fails" : "serves"),
  });
  const { releases: _none, ...state } = store.state;
  store.state = { ...state, rules: 9 };
  store.deploy({ image: "db:2" });
  t.equal(store.fewestUp(), 2);
  t.match(store.waitOf("db2"), { reason: "member_update_failed", details: { dependency: "db1" } });
  t.end();
});

t.test("a failed change of variables reaches one member, and a retry all", (t) => {
  let isBroken = true;
  const store = new Store(three, {
    behaviourOf: (_image, { revision }) => (revision === 2 && isBroken ? "fails" : "serves"),
  });
  const before = store.taskIds;
  store.deploy({ environment: { A: "1" } });
  store.run(60_000);
  t.equal(countKept(before, store), 2);
  isBroken = false;
  store.deploy({ environment: { A: "1" } });
  t.equal(store.fewestUp(), 2);
  t.equal(countKept(before, store), 0);
  t.end();
});

t.test("a later deploy does not give another member the image that has failed", (t) => {
  const store = new Store(three, {
    behaviourOf: (image) => (image === "db:2" ? "fails" : "serves"),
  });
  store.deploy({ image: "db:2" }, ["db1"]);
  store.run(30_000);
  store.deploy({ image: "db:2" }, ["db2"]);
  t.equal(store.fewestUp(), 3);
  t.end();
});

t.test("a member that went back for another service does not hold back its image", (t) => {
  const store = new Store(three, {
    behaviourOf: (image) => (image === "web:2" ? "fails" : "serves"),
  });
  const dependsOn = [
    { service: "db1", condition: "healthy", isRequired: true, restart: false } as const,
  ];
  const deployWeb = (image: string, ...others: readonly ServiceSpec[]) => {
    const web = serviceSpec({ template: template({ image }), dependsOn });
    store.submit({ kind: "put_services", specs: [web, ...others], nowMs: store.now });
    store.run(60_000);
  };
  deployWeb("web:1");
  deployWeb("web:2", member("db1", { image: "db:2" }));
  t.equal(releasesOf(store.state, "shop").at(-1)?.outcome, "rolled_back");
  store.deploy({ image: "db:2" }, ["db2"]);
  store.run(60_000);
  t.strictSame(store.images, ["db:1", "db:2", "db:1"]);
  t.end();
});

t.test("members stay peers while their images differ", (t) => {
  const store = new Store();
  store.deploy({ image: "db:2" }, ["db1"]);
  store.run(30_000);
  t.strictSame(
    listStorePeers(store.state, keyOf("db1")).map(({ spec }) => spec.name),
    ["db2", "db3"],
  );
  stops["a restart"]?.(store);
  t.equal(store.fewestUp(), 2);
  t.end();
});

t.test("the member that is down is updated first", (t) => {
  const store = new Store();
  store.breakMember("db3");
  store.deploy({ image: "db:2" });
  t.equal(store.fewestUp(), 2);
  t.strictSame(store.images, ["db:2", "db:2", "db:2"]);
  t.end();
});

t.test("a member that is down does not wait for the update of one that it depends on", (t) => {
  const dependsOn = [
    { service: "db1", condition: "healthy", isRequired: true, restart: false } as const,
  ];
  const store = new Store();
  store.breakMember("db3");
  store.deploy((name) => ({ image: "db:2", spec: name === "db1" ? {} : { dependsOn } }));
  t.equal(store.fewestUp(), 2);
  t.strictSame(store.images, ["db:2", "db:2", "db:2"]);
  t.end();
});

t.test("a member does not start before the one that it depends on is healthy", (t) => {
  const dependsOn = [
    { service: "db1", condition: "healthy", isRequired: true, restart: false } as const,
  ];
  const store = new Store(["db1", "db2"], { behaviourOf: () => "hangs" }, (name) => ({
    spec: name === "db1" ? {} : { dependsOn },
  }));
  t.strictSame(store.tasks(keyOf("db2")), []);
  t.end();
});

t.test("a member on a lost node holds an update until it is stopped", (t) => {
  const store = new Store();
  const lost = store.taskOf("db3").nodeId;
  store.setMember(lost, "failed");
  store.deploy({ image: "db:2" });
  t.equal(store.fewestUp(), 2);
  t.match(store.waitOf("db1"), {
    reason: "member_down",
    message: `shop/db1.1 keeps running, because db3 is a member of the same store and is on ${lost}, which is down. Bring that node back. To go on without it, which may cost the store its majority: skein stop shop/db3`,
  });
  store.deploy({ image: "db:2", spec: { isStopped: true } }, ["db3"]);
  t.equal(store.fewestUp(), 1);
  t.strictSame(
    ["db1", "db2"].map((name) => store.taskOf(name).revision),
    [2, 2],
  );
  t.end();
});

t.test("a suspect node does not let its member stop out of turn", (t) => {
  const store = new Store();
  const before = store.taskIds;
  store.deploy({ image: "db:2" });
  store.run(500);
  store.setMember(store.taskOf("db2").nodeId, "suspect");
  store.run(20_000);
  t.equal(countKept(before, store), 2);
  t.end();
});

for (const broken of [["db1", "db2"], ["db2", "db3"], three]) {
  t.test(`a store without ${broken.join(", ")} is repaired at once`, (t) => {
    // No member becomes healthy by itself.
    const store = new Store(three, {
      behaviourOf: (image) => (image === "db:2" ? "hangs" : "serves"),
    });
    for (const name of broken) store.breakMember(name);
    store.deploy({ image: "db:2" });
    store.run(5_000);
    t.strictSame(store.images, ["db:2", "db:2", "db:2"]);
    t.end();
  });
}

t.test("a service that has completed is not awaited", (t) => {
  const store = new Store([...three, "setup"], {
    behaviourOf: (_image, { service }) => (service === keyOf("setup") ? "completes" : "serves"),
  });
  store.deploy({ image: "db:2" }, three);
  t.equal(store.fewestUp(), 2);
  t.strictSame(store.images, ["db:2", "db:2", "db:2", "db:1"]);
  t.end();
});

t.test("an explicit stop does not wait", (t) => {
  const store = new Store();
  store.deploy({ spec: { isStopped: true } });
  store.plan();
  t.strictSame(store.up, []);
  t.end();
});

t.test("unrelated databases take turns", (t) => {
  const store = new Store(databases);
  store.deploy({ image: "db:2" });
  t.equal(store.fewestUp(), 2);
  t.strictSame(store.images, ["db:2", "db:2", "db:2"]);
  t.end();
});

t.test("an unrelated database that is down holds no update and no backup", (t) => {
  const store = new Store(databases);
  store.breakMember("stats-db");
  store.deploy({ image: "db:2" }, ["auth-db"]);
  store.run(30_000);
  t.strictSame(store.images, ["db:2", "db:1", "db:1"]);
  store.lock("orders-db");
  store.run(1_000);
  t.strictSame(store.up, ["auth-db"]);
  t.end();
});

t.test("an image that has failed on an unrelated database may be deployed to another", (t) => {
  const store = new Store(databases, {
    behaviourOf: (image, { service }) =>
      image === "db:2" && service === keyOf("auth-db") ? "fails" : "serves",
  });
  store.deploy({ image: "db:2" }, ["auth-db"]);
  store.run(30_000);
  store.deploy({ image: "db:2" }, ["orders-db"]);
  store.run(30_000);
  t.equal(store.images[1], "db:2");
  t.end();
});

t.test("unrelated databases that are down do not count against a store's majority", (t) => {
  const store = new Store([...three, ...databases]);
  for (const name of databases) store.breakMember(name);
  store.deploy({ image: "db:2" }, three);
  t.equal(store.fewestUp(), 2);
  t.strictSame(store.images.slice(0, 3), ["db:2", "db:2", "db:2"]);
  t.end();
});

t.test("replicas that name only their primary belong to one store", (t) => {
  const environment = { PRIMARY: "main" };
  const store = new Store(["main", "east", "west"], {}, { environment });
  store.breakMember("west");
  store.deploy({ image: "db:2", environment }, ["east"]);
  t.equal(store.fewestUp(), 2);
  t.match(store.waitOf("east"), { reason: "member_down" });
  t.end();
});

const sharedVolume = { kind: "volume", source: "media", target: "/data", readOnly: false } as const;
const unrelated = { "without data": [], "that share their data": [sharedVolume] };
for (const [what, mounts] of Object.entries(unrelated)) {
  t.test(`services of one image ${what} are updated together`, (t) => {
    const store = new Store(["web", "worker"], {}, { mounts });
    store.deploy({ image: "db:2", mounts });
    t.equal(store.fewestUp(1_000), 0);
    t.end();
  });
}

t.test("a store that has settled is not planned again", (t) => {
  const store = new Store();
  store.deploy({ image: "db:2" });
  store.run(120_000);
  store.propose();
  t.strictSame(store.lastPlanned, []);
  t.end();
});
