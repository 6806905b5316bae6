import t, { type Test } from "tap";
import { startImages } from "../../../src/features/images/io/start-images.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { virtualCluster } from "../../daemon/virtual-cluster.ts";

const minuteMs = 60_000;
const built = (id: number) => `web:1@content:${String(id).repeat(64)}`;

async function twoNodes(t: Test) {
  const { open, clock, state, submit, signal } = virtualCluster(t, "a", "b");
  const registries = { pin: async () => undefined, pull: async () => undefined };
  const nodes = [
    startImages(await open("a"), registries),
    startImages(await open("b"), registries),
  ];
  const put = (image: string, name = "web") => {
    const specs = [serviceSpec({ name, template: template({ image }) })];
    return submit({ kind: "put_services", specs, nowMs: clock.now() });
  };
  const deployed = () => state.get().services.get(serviceKey("shop", "web"))?.spec.template.image;
  /** Deploys as the CLI does, a minute after the last deploy. Without a time, it builds first. */
  const up = async (image: string, builtAtMs?: number) => {
    await clock.advance(minuteMs);
    // Each deploy connects to another node than the last.
    const [node] = nodes.reverse();
    const ageMs = builtAtMs === undefined ? 0 : clock.now() - builtAtMs;
    const body = { namespace: "shop", image, ageMs, dryRun: false };
    const comparison = await node?.handlers.compareBuild.handle({ body, signal } as never);
    await put(comparison?.newer?.image ?? image);
    return deployed();
  };
  return { clock, submit, put, up };
}

t.test("in any order of three hosts' deploys, the newest build so far runs", async (t) => {
  for (const order of ["123", "132", "213", "231", "312", "321"]) {
    const { clock, up } = await twoNodes(t);
    // All builds precede all deploys, so the times of the deploys say nothing about them.
    const startMs = clock.now() - 10 * minuteMs;
    let newest = 0;
    for (const id of [...order].map(Number)) {
      newest = Math.max(newest, id);
      t.equal(await up(built(id), startMs + id * minuteMs), built(newest), `${id} of ${order}`);
    }
  }
});

t.test("building an earlier image again, as after a revert, makes it the newest", async (t) => {
  const { clock, up } = await twoNodes(t);
  await up(built(1));
  await up(built(2));
  const secondAtMs = clock.now();
  t.equal(await up(built(1)), built(1));
  t.equal(await up(built(2), secondAtMs), built(1));
});

t.test("a newer build in another namespace is never deployed in place of one's own", async (t) => {
  const { clock, submit, up } = await twoNodes(t);
  const specs = [serviceSpec({ namespace: "blog", template: template({ image: built(2) }) })];
  await submit({ kind: "put_services", specs, nowMs: clock.now() });
  t.equal(await up(built(1), clock.now() - minuteMs), built(1));
});

t.test("an image whose build is unknown counts from its first deploy", async (t) => {
  const { clock, put, up, submit } = await twoNodes(t);
  const beforeMs = clock.now() - minuteMs;
  await put(built(2));
  t.equal(await up(built(1), beforeMs), built(2));
  const laterMs = clock.now();
  t.equal(await up(built(3), laterMs), built(3));
  const service = serviceKey("shop", "web");
  await submit({ kind: "roll_back_service", service, revision: 1, nowMs: clock.now() + 1 });
  t.equal(await up(built(3), laterMs), built(3), "a rollback does not make it newer");
});
