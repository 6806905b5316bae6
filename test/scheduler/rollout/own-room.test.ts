// Updates on nodes that have no room for an additional task.

import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { randomBelow, seededRandom, serviceKey } from "../../../src/lib/index.ts";
import { withoutRoomWait } from "../../../src/model/spec/room-wait.ts";
import { parseValid } from "../../compose/parse.ts";
import { perTier } from "../../tier.ts";
import { FakeCluster, type FakeClusterOptions, web } from "../fake-cluster.ts";
import { compileProject } from "../fake-project.ts";

/** A node has 4 CPUs and 8 GiB. */
const reserving = (amounts: string, more = "") =>
  `deploy: {resources: {reservations: {${amounts}}}, ${more}}`;
const large = reserving("memory: 5G");
const written = reserving("memory: 5G", "update_config: {order: start-first}");

function deploy(shop: FakeCluster, services: Record<string, string>, check?: () => void): void {
  shop.submit({ kind: "put_services", specs: compileProject(services), nowMs: shop.now });
  shop.run(60_000, check);
}

function start(keys: string, options: FakeClusterOptions = {}, nodes = ["n1"]): FakeCluster {
  const shop = new FakeCluster(nodes, options);
  deploy(shop, { web: `web:1 ${keys}` });
  return shop;
}

function servingImages(shop: FakeCluster, key = web): readonly (string | undefined)[] {
  const { templates } = shop.state.services.get(key) ?? {};
  return shop.serving(key).map(({ revision }) => templates?.get(revision)?.image);
}

const stopReasons = (shop: FakeCluster) =>
  shop.commands.flatMap(({ stop }) => stop.map(({ reason }) => reason));

t.test("an update ends, and takes replicas down only if no further task fits", async (t) => {
  for (let seed = 1; seed <= perTier({ gate: 12, full: 200 }); seed += 1) {
    const random = seededRandom(seed);
    const nodes = ["n1", "n2"].slice(randomBelow(random, 2));
    const isGlobal = randomBelow(random, 3) === 0;
    const perNode = isGlobal ? 1 : 1 + randomBelow(random, 2);
    const spare = isGlobal ? 0 : randomBelow(random, 2);
    const replicas = nodes.length * perNode - Math.min(spare, nodes.length * perNode - 1);
    const parallelism = 1 + randomBelow(random, 2);
    const amounts = seed % 2 ? `cpus: ${3 / perNode}` : `memory: ${6 / perNode}G`;
    const mode = isGlobal ? "mode: global" : `replicas: ${replicas}`;
    const keys = reserving(amounts, `${mode}, update_config: {parallelism: ${parallelism}}`);
    const shop = start(keys, { seed }, nodes);
    let fewest = replicas;
    deploy(shop, { web: `web:2 ${keys}` }, () => {
      fewest = Math.min(fewest, shop.serving().length);
    });
    const name = `seed ${seed}: ${keys} on ${nodes}`;
    t.strictSame(servingImages(shop), Array(replicas).fill("web:2"), name);
    const isFull = replicas === nodes.length * perNode;
    t.ok(fewest >= replicas - (isFull ? parallelism : 0), `${name} keeps ${fewest}`);
  }
});

t.test("the stop says that room was short", async (t) => {
  const shop = start(large);
  deploy(shop, { web: `web:2 ${large}` });
  t.strictSame(stopReasons(shop), [
    "Stopped first, because no node has room for revision 2 beside it.",
  ]);
});

t.test("the old task keeps running", async (t) => {
  const expectOld = (shop: FakeCluster, keys: string, name: string) => {
    deploy(shop, { web: `web:2 ${keys}` });
    t.strictSame([servingImages(shop), stopReasons(shop)], [["web:1"], []], name);
  };
  expectOld(start(written), written, "if the file asks for start-first");
  expectOld(start(large), reserving("memory: 9G"), "if the new one would not fit in its place");
  const imageOf = () => ({ isThere: false, failures: 0 });
  expectOld(start(large, { imageOf }), large, "until its node has the new image");
  const mixed = new FakeCluster(["n1"]);
  mixed.state = { ...mixed.state, rules: 10 };
  deploy(mixed, { web: `web:1 ${large}` });
  expectOld(mixed, large, "while the cluster cannot know what the file asks for");
});

t.test("a version that soon crashes takes down one replica, and is rolled back", async (t) => {
  const keys = reserving("memory: 2500M", "replicas: 3, update_config: {monitor: 10s}");
  const shop = start(keys, { behaviourOf: (image) => (image === "web:2" ? "dies" : "serves") });
  let fewest = 3;
  deploy(shop, { web: `web:2 ${keys}` }, () => {
    fewest = Math.min(fewest, servingImages(shop).filter((image) => image === "web:1").length);
  });
  t.equal(fewest, 2);
  t.strictSame(servingImages(shop), ["web:1", "web:1", "web:1"]);
});

t.test("a pending service does not take the room that an update has made", async (t) => {
  const shop = start(large);
  deploy(shop, { api: `api:1 ${large}` });
  deploy(shop, { web: `web:2 ${large}` });
  t.strictSame(servingImages(shop), ["web:2"]);
});

t.test("two services share the room for one additional task", async (t) => {
  const keys = reserving("memory: 2500M");
  const shop = new FakeCluster(["n1"]);
  for (const version of [1, 2])
    deploy(shop, { api: `api:${version} ${keys}`, web: `web:${version} ${keys}` });
  t.strictSame(servingImages(shop, serviceKey("shop", "api")), ["api:2"]);
  t.strictSame(servingImages(shop), ["web:2"]);
  t.notMatch(stopReasons(shop).join(), /Stopped first/);
});

t.test("a pre_start step runs in the room of its service", async (t) => {
  const keys = `${large}, pre_start: [{command: migrate}]`;
  const shop = start(keys, { behaviourOf: (_, { run }) => (run ? "completes" : "serves") });
  deploy(shop, { web: `web:2 ${keys}` });
  t.strictSame(servingImages(shop), ["web:2"]);
});

t.test(
  "a written start-first is stored only where it matters, and survives an export",
  async (t) => {
    const order = "{order: start-first}";
    const [plain] = compileProject({ web: `web:1 ${large}` });
    for (const key of ["update_config", "rollback_config"]) {
      const services = compileProject({
        web: `web:1 ${reserving("memory: 5G", `${key}: ${order}`)}`,
      });
      const [spec] = services;
      t.equal((spec?.rollback ?? spec?.update)?.waitsForRoom, true, key);
      t.strictSame(spec?.template, plain?.template, "it replaces no container");
      t.notMatch(JSON.stringify(services.map(withoutRoomWait)), /waitsForRoom/);
      t.strictSame(
        parseValid(renderManifestText({ namespace: "shop", services })).services,
        services,
      );
      const unreserved = compileProject({ web: `web:1 deploy: {${key}: ${order}}` });
      t.notMatch(JSON.stringify(unreserved), /waitsForRoom/);
    }
  },
);
