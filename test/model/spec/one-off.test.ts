import t from "tap";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { buildOneOffSpec, containersOf, oneOffOrigin } from "../../../src/model/spec/index.ts";
import { submittedServiceSchema } from "../../../src/model/spec/service-spec.ts";
import { matchWhole } from "../../match-whole.ts";

const text = `
name: shop
services:
  web:
    image: web:1
    hostname: front
    container_name: shop-front
    ports: ["8080:80", {target: 81, published: 8081, mode: host}]
    x-ingress: ["shop.example:80"]
    healthcheck: {test: "true"}
    networks: {back: {aliases: [api]}}
    volumes: ["data:/data"]
    deploy: {replicas: 3, placement: {constraints: ["node.labels.disk==ssd"]}}
  side:
    image: side:1
    network_mode: service:web
    volumes_from: ["web:ro"]
networks: {back: {}}
volumes: {data: {name: "{{.Service.Name}}-{{.Task.Slot}}"}}
`;

function oneOff(name: string) {
  const parsed = parseManifest({ files: [{ name: "compose.yaml", text }], environment: {} });
  const [web] = parsed.kind === "valid" ? parsed.manifest.services : [];
  const container = web && containersOf(web.template).find((each) => each.name === name);
  if (web === undefined || container === undefined) throw new Error(JSON.stringify(parsed));
  return submittedServiceSchema.parse(buildOneOffSpec(web, { name: "once", container }));
}

t.test("a one-off has the networks and data of its service, and none of its traffic", async (t) => {
  const spec = oneOff("web");
  const { hostname, healthCheck, hostPorts, pod, mounts } = spec.template;
  t.strictSame([spec.ports, spec.ingress, hostPorts], [[], [], []]);
  t.strictSame([hostname, healthCheck, pod], [undefined, undefined, undefined]);
  t.strictSame(spec.network, { attachments: [{ key: "back" }] });
  matchWhole(t, spec.placement.constraints, [{ value: "ssd" }]);
  matchWhole(t, mounts, [{ source: "shop_web-1", target: "/data", readOnly: false }]);
  t.equal(oneOffOrigin(spec), "web");
});

t.test("a one-off of a sidecar inherits its volumes_from mounts", async (t) => {
  matchWhole(t, oneOff("side").template, {
    image: "side:1",
    mounts: [{ source: "shop_web-1", readOnly: true }],
  });
});
