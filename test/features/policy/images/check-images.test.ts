import t from "tap";
import { template } from "../../../builders.ts";
import { CheckedCluster, hourMs, image, scanner, service } from "./checked-cluster.ts";

const signature = { keys: ["key"], identities: [] };

t.test(
  "one scan serves all services and tags of a digest, until it expires or the scanner changes",
  async (t) => {
    const cluster = new CheckedCluster();
    t.equal(await cluster.admit(service(1), service(1, { name: "api" })), "allowed allowed");
    await cluster.admit(service(1, { template: template({ image: image(1, "other:2") }) }));
    t.equal(cluster.runs.length, 1);
    await cluster.clock.advance(hourMs);
    await cluster.admit(service(1));
    t.equal(cluster.runs.length, 2);
    cluster.setPolicy({ scanner: { hook: { command: ["stricter"] } } });
    await cluster.admit(service(1));
    t.equal(cluster.runs.length, 3);
  },
);

t.test("a scanner that reads the spec is called for each spec", async (t) => {
  const cluster = new CheckedCluster({ scanner: { ...scanner, readsSpec: true } });
  await cluster.deploy(service(1, { labels: { a: "", b: "" } }));
  cluster.outcomeOf = () => "denied";
  t.equal(
    await cluster.admit(service(1, { labels: { b: "", a: "" } }), service(1)),
    "allowed denied",
  );
});

t.test("a denial does not outlive signing the image", async (t) => {
  const cluster = new CheckedCluster({ signature });
  cluster.outcomeOf = () => "denied";
  t.equal(await cluster.admit(service(1)), "denied");
  cluster.outcomeOf = () => "allowed";
  t.equal(await cluster.admit(service(1)), "allowed");
});

t.test("only the listed images need a signature, including mounted ones", async (t) => {
  const cluster = new CheckedCluster({ signature: { ...signature, images: ["r.test/acme"] } });
  const source = image(2, "r.test/acme/data");
  const mounts = [{ kind: "image", source, target: "/data", readOnly: true } as const];
  await cluster.admit(service(1, { template: template({ image: image(1), mounts }) }));
  t.strictSame(cluster.runs, [source]);
});

for (const outcome of ["allowed", "denied"] as const) {
  t.test(`a scan that outlasts the request serves the next one: ${outcome}`, async (t) => {
    const cluster = new CheckedCluster();
    cluster.outcomeOf = () => outcome;
    cluster.scanMs = 90_000;
    t.equal(await cluster.admit(service(1)), "unavailable");
    await cluster.clock.advance(120_000);
    t.equal(await cluster.admit(service(1)), outcome);
    t.equal(cluster.runs.length, 1);
  });
}

t.test(
  "a scanner that is down blocks only images that it has not admitted, under any leader",
  async (t) => {
    const cluster = new CheckedCluster();
    await cluster.deploy(service(1));
    await cluster.deploy(service(2), service(3, { name: "api" }));
    cluster.outcomeOf = (each) => (each === image(3) ? "denied" : "allowed");
    await cluster.clock.advance(hourMs);
    cluster.outcomeOf = () => "unavailable";
    await cluster.changeLeader();
    await cluster.clock.advance(2 * hourMs);
    t.equal(await cluster.admit(service(1), service(2)), "allowed allowed", "former and current");
    t.equal(
      await cluster.admit(service(3), service(4)),
      "unavailable unavailable",
      "denied and new",
    );
  },
);

t.test("a running image needs no verdict, unless it is a tag that can move", async (t) => {
  const cluster = new CheckedCluster();
  cluster.outcomeOf = () => "unavailable";
  const specs = [service(1), service(2, { name: "api", template: template({ image: "api:1" }) })];
  await cluster.deploy(...specs);
  t.equal(await cluster.admit(...specs), "allowed unavailable");
});

t.test("a burst of images runs four scans at a time, and the excess is refused", async (t) => {
  const cluster = new CheckedCluster();
  cluster.scanMs = 61_000;
  await cluster.admit(...Array.from({ length: 210 }, (_, i) => service(i)));
  t.equal(cluster.runs.length, 4);
  await cluster.clock.advance(2 * hourMs);
  t.equal(cluster.runs.length, 200);
});
