import t from "tap";
import { buildPromotedSpec } from "../../../src/api/views/promotion.ts";
import { template } from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";
import { matchWhole } from "../../match-whole.ts";
import { put, webAfter } from "../../model/state/states.ts";

t.test("promotion keeps the target's networks and external names", async (t) => {
  const [staging, live] = ["staging", "live"].map((name) => ({
    externals: { db: `${name}.example` },
  }));
  const into = (target?: ReturnType<typeof webAfter>) =>
    buildPromotedSpec(webAfter(put({ network: staging })), target, {
      namespace: "live",
      isWhole: true,
    }).network;
  t.strictSame(into(webAfter(put({ network: live }))), live);
  t.equal(into(webAfter(put())), undefined);
  t.strictSame(into(), staging, "a new target copies them from the source");
});

t.test("promotion copies the platforms with the image", async (t) => {
  const limited = template({ image: "web:1", platformImages: { "linux/arm64": "web:1" } });
  const plain = template({ image: "web:2" });
  for (const [source, target] of [
    [limited, plain],
    [plain, limited],
  ] as const) {
    const promoted = buildPromotedSpec(
      webAfter(put({ template: source })),
      webAfter(put({ template: target })),
      {
        namespace: "live",
        isWhole: false,
      },
    );
    t.strictSame(promoted.template, source);
  }
});

const deployWeb = (services: object) =>
  webAfter(put(parseValid(JSON.stringify({ name: "shop", services })).services[0]));

t.test("promotion keeps the privacy of the target's ports", async (t) => {
  const [open, closed] = ["0.0.0.0:5432:5432", "5432:5432"].map((port) =>
    deployWeb({ web: { image: "web", ports: [port] } }),
  );
  const options = { namespace: "live", isWhole: true };
  t.equal(open && buildPromotedSpec(open, closed, options).publicPorts, undefined);
  t.same(closed && buildPromotedSpec(closed, open, options).publicPorts, ["5432/tcp"]);
});

t.test("promotion keeps the target's autoscaling settings", async (t) => {
  const scaled = (min: number) =>
    deployWeb({ web: { image: "web", "x-autoscale": { min, max: 9, cpu: "50%" } } });
  const into = (target?: ReturnType<typeof webAfter>) =>
    buildPromotedSpec(scaled(0), target, { namespace: "live", isWhole: true }).autoscale?.min;
  t.strictSame([into(scaled(3)), into(webAfter(put())), into()], [3, undefined, 0]);
});

t.test("promotion keeps the target's host ports and a compatible update order", async (t) => {
  const on = (published: number) =>
    deployWeb({ web: { image: "web", ports: [{ target: 80, published, mode: "host" }] } });
  const plain = deployWeb({ web: { image: "web" } });
  const whole = { namespace: "live", isWhole: true };
  matchWhole(t, buildPromotedSpec(on(8080), on(80), whole).template.hostPorts, [{ published: 80 }]);
  t.strictSame(buildPromotedSpec(on(8080), plain, whole).template.hostPorts, []);
  matchWhole(t, buildPromotedSpec(plain, on(80), whole), {
    template: { hostPorts: [{ published: 80 }], exposedPorts: [80] },
    update: { order: "stop-first" },
  });
});

t.test("promotion keeps the target's copies, and takes no backup repository along", async (t) => {
  const withVolume = (data: object) => {
    const services = { web: { image: "web", volumes: ["data:/data"] } };
    const file = { name: "shop", services, volumes: { data: { name: "data", ...data } } };
    return webAfter(put(parseValid(JSON.stringify(file)).services[0]));
  };
  const [source, target] = [
    withVolume({ "x-backup": { to: "/b", secret: "key" } }),
    withVolume({ "x-copies": 2 }),
  ];
  const { volumes } = buildPromotedSpec(source, target, { namespace: "prod", isWhole: true });
  t.strictSame(volumes, target.spec.volumes);
});

t.test("promotion copies the images of a pod by container name", async (t) => {
  const sidecar = (image: string) => ({ image, network_mode: "service:web" });
  const { image, pod } = buildPromotedSpec(
    deployWeb({ web: { image: "web:2" }, debug: sidecar("debug:2"), php: sidecar("php:2") }),
    deployWeb({ web: { image: "web:1" }, php: sidecar("php:1"), stats: sidecar("stats:1") }),
    { namespace: "live", isWhole: false },
  ).template;
  t.strictSame([image, pod?.others.map((each) => each.image)], ["web:2", ["php:2", "stats:1"]]);
});
