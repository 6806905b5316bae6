import t from "tap";
import { planProjectCopy } from "../../../src/api/views/project-copy.ts";
import { mountsOf } from "../../../src/model/spec/index.ts";
import { networksOf } from "../../../src/model/spec/network/network-names.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

const copy = { from: "shop", to: "staging" };

function deploy(manifest: string) {
  const world = new FakeCluster(["n1"]);
  const specs = parseValid(`name: shop\n${manifest}`).services;
  world.submit({ kind: "put_services", specs, nowMs: world.now });
  return world;
}

t.test("a copy shares no port, name, volume or schedule with its original", async (t) => {
  const world = deploy(`services:
  web:
    image: web
    ports: ["8080:80", {target: 81, published: 8081, mode: host}]
    x-ingress: "shop.example.com:80"
    networks: [front]
    volumes: ["uploads:/uploads", "named:/named", "fonts:/fonts:ro"]
    pre_start: [{command: migrate}]
  report: {image: report, x-schedule: "@daily"}
  mailing: {image: mailing, deploy: {mode: replicated-job}}
networks: {front: {name: front}}
volumes: {uploads: {x-copies: 2}, named: {name: named}, fonts: {external: true}}`);
  const { specs, onlyInSource } = planProjectCopy(world.state, copy);
  const find = (name: string) => specs.find((spec) => spec.name === name);
  const web = find("web");
  if (web === undefined) throw new Error("web is not copied");
  t.strictSame([web.ports, web.template.hostPorts, web.ingress], [[], [], []]);
  t.strictSame([...networksOf(web)], ["staging_front"]);
  const sources = mountsOf(web.template).map(({ source }) => source);
  t.strictSame(sources.sort(), ["fonts", "staging_named", "staging_uploads"]);
  t.strictSame(web.volumes?.["staging_uploads"], { coverage: { isOff: true } });
  t.equal(find("report")?.schedule?.isSuspended, true);
  t.ok(find("web-pre-start-1"), "a migration runs");
  t.strictSame(onlyInSource, ["mailing"], "another job does not");
  world.submit({ kind: "put_services", specs, nowMs: world.now });
  t.throws(() => planProjectCopy(world.state, copy), /staging has services/);
});

t.test("a project is not copied if the copy could change it", async (t) => {
  for (const [settings, tie] of [
    ['volumes: ["/srv/data:/data"]', "write to /srv/data"],
    ['volumes: ["nfs:/data"]', "write to shop_nfs"],
    ["network_mode: host", "use the ports of its host"],
    ['environment: {URL: "postgres://db.shop.svc/orders"}', "connect to db.shop.svc"],
  ]) {
    const { state } = deploy(`services: {web: {image: web, ${settings}}, db: {image: db}}
volumes: {nfs: {driver_opts: {type: nfs, o: addr=10.0.0.1, device: ":/data"}}}`);
    t.throws(() => planProjectCopy(state, copy), new RegExp(`shop/web would ${tie}`));
  }
});
