import { join } from "node:path";
import t, { type Test } from "tap";
import type { ImageStore } from "../../../src/agent/runtime/image-store.ts";
import { bindHandlers } from "../../../src/api/server/handler.ts";
import type { ImageDeps } from "../../../src/features/images/io/image-deps.ts";
import { ImageFetcher } from "../../../src/features/images/io/image-fetcher.ts";
import { pruneLocalImages } from "../../../src/features/images/io/image-gc.ts";
import { imageHandlers } from "../../../src/features/images/io/image-handlers.ts";
import { ImageLedger } from "../../../src/features/images/io/image-ledger.ts";
import { ImagePeers } from "../../../src/features/images/io/image-peers.ts";
import { LocalImages } from "../../../src/features/images/io/local-images.ts";
import { pinImage } from "../../../src/features/images/io/resolve-pin.ts";
import { startImages } from "../../../src/features/images/io/start-images.ts";
import { type PinOptions, withPinnedImages } from "../../../src/features/images/pin-images.ts";
import { Cell, silentLogger as logger, serviceKey } from "../../../src/lib/index.ts";
import { systemClock, systemRandom } from "../../../src/lib/io/system.ts";
import { toEngineTag } from "../../../src/model/spec/index.ts";
import {
  maxClusterVersion,
  noObservations,
  type StoredValue,
  storedValueKey,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { virtualCluster } from "../../daemon/virtual-cluster.ts";
import { matchWhole } from "../../match-whole.ts";
import { threeMembers } from "../../transport/blobs/members.ts";
import { trustClock } from "../../trusted-clock.ts";

const dayMs = 86_400_000;
const built = (id: string) => `web:1@content:${id.repeat(64)}`;
const served = (id: string) => `web:1@sha256:${id.repeat(64)}`;

/** A fake engine whose image ids are digits. A higher one is newer. */
function fakeImageStore(names: Map<string, string>): ImageStore {
  const noArchives = () => Promise.reject(new Error("this test transfers no images"));
  return {
    find: async (name) => {
      const id = names.get(name);
      if (id === undefined) return undefined;
      const tags = [...names.keys()].filter((each) => names.get(each) === id);
      const rest = { platform: "linux/amd64", layers: [], size: 1, digests: [] };
      return { id, fingerprint: id.repeat(64), createdAtMs: Number(id), tags, ...rest };
    },
    tag: async (id, name) => void names.set(name, id),
    remove: async (name) => names.delete(name),
    ...{ listRecent: noArchives, reusesLayers: noArchives, save: noArchives, load: noArchives },
  };
}

async function createNode(t: Test) {
  const { a, root, signal } = await threeMembers(t);
  const { network, content } = a;
  const names = new Map<string, string>();
  const world = { nowMs: 0, latest: "" };
  const state = new Cell(applyAll([], { ...clusterOf("a"), rules: maxClusterVersion }));
  const openLedger = () => new ImageLedger(join(root, "images.json"), logger);
  const ledger = openLedger();
  const deps: ImageDeps = {
    ...{ self: a.id, state, ledger, content, logger, signal },
    localImages: new LocalImages({ store: fakeImageStore(names), content, ledger, signal }),
    peers: new ImagePeers({
      clock: systemClock,
      network,
      state,
      observations: new Cell(noObservations),
    }),
    registries: {
      pin: async () => world.latest || undefined,
      pull: async (image) => void names.set(image, image.slice(-1)),
    },
    platform: async () => "linux/amd64",
    catchUp: async () => undefined,
    clock: { ...systemClock, now: () => world.nowMs },
    random: systemRandom,
    expiryClock: trustClock({ now: () => world.nowMs }),
  };
  return {
    ...{ names, world, deps, signal },
    pin: (more: Partial<PinOptions> = {}) =>
      pinImage(deps, "web:1", { namespace: "shop", isDryRun: false, signal, ...more }),
    ensure: (image: string, more: Partial<ImageDeps> = {}) =>
      new ImageFetcher({ ...deps, ...more }).ensure(image, { signal }),
    /** Reopens the ledger, as after a daemon restart. */
    clean: async (more: Partial<ImageDeps> = {}) =>
      (
        await pruneLocalImages(
          { ...deps, ledger: openLedger(), ...more },
          { which: "expired", signal },
        )
      ).map(({ image }) => image),
    run: (image: string, more: object = {}) => {
      const specs = [serviceSpec({ template: template({ image, ...more }) })];
      state.set(applyAll([{ kind: "put_services", specs, nowMs: 0 }], state.get()));
    },
  };
}

t.test("listImages names the nodes that are down", async (t) => {
  const { deps, signal } = await createNode(t);
  const [id = deps.self] = deps.state.get().nodes.keys();
  const members = new Map([[id, { status: "failed" as const, sinceMs: 0, incarnation: 0 }]]);
  const observations = new Cell({ ...noObservations, members });
  const peers = new ImagePeers({
    clock: systemClock,
    network: { self: id } as never,
    state: deps.state,
    observations,
  });
  const { failures } = await bindHandlers(imageHandlers, { ...deps, peers }).listImages.handle({
    signal,
  } as never);
  matchWhole(t, failures, [{ node: "a", message: /is down/ }]);
});

t.test("the pull policy determines when a tag is resolved again", async (t) => {
  const { world, pin } = await createNode(t);
  const running = served("1");
  world.latest = running;
  t.equal(await pin({ policy: "daily" }), running);
  world.latest = served("2");
  t.equal(await pin({ policy: "daily", running }), running);
  t.equal(await pin({ policy: "always", running }), served("2"));
  world.nowMs += dayMs;
  t.equal(await pin({ policy: "never", running }), running);
  t.equal(await pin({ policy: "daily", running }), served("2"));
  world.latest = "";
  const warnings: string[] = [];
  t.equal(await pin({ policy: "always", running, warn: (text) => warnings.push(text) }), running);
  t.match(warnings.join(), "Cannot resolve web:1");
});

t.test("a pin follows a local rebuild, but not back to an older pushed image", async (t) => {
  const { names, pin, deps, signal } = await createNode(t);
  names.set("web:1", "1");
  t.equal(await pin({ isDryRun: true }), built("1"));
  t.equal(names.size, 1, "a dry run tags nothing");
  await pin();
  names.set("web:1", "2");
  t.equal(await pin({ running: built("1") }), built("2"));
  await deps.localImages.name(built("1"), { signal });
  t.equal(await pin({ running: built("2") }), built("2"));
});

t.test("a service without replicas needs no image, even if it never pulls", async (t) => {
  const { deps, signal } = await createNode(t);
  deps.peers.holders = async () => ({ holders: [], errorText: "" }) as never;
  deps.peers.nodes = () => [{ id: deps.self, name: "a", platform: "linux/amd64" }];
  const deploy = (replicas: number) => {
    const mode = { kind: "replicated", replicas } as const;
    const spec = serviceSpec({ mode, template: template({ image: "web:1", pullPolicy: "never" }) });
    return withPinnedImages([spec], deps.state.get(), {
      pin: (image, options) => pinImage(deps, image, options),
      isDryRun: false,
      signal,
    });
  };
  t.equal((await deploy(0))[0]?.template.image, "web:1");
  await t.rejects(deploy(1), /No node has the image web:1/);
});

t.test("pinImage warns if the engine cannot be checked for a newer build", async (t) => {
  const { pin, deps } = await createNode(t);
  deps.localImages.store.find = () => Promise.reject(new Error("It is busy."));
  const warnings: string[] = [];
  t.equal(await pin({ running: built("1"), warn: (text) => warnings.push(text) }), built("1"));
  t.match(warnings.join(), /newer web:1.*It is busy/);
});

t.test(
  "the fetcher substitutes no other image for a build, and respects pull_policy never",
  async (t) => {
    const { names, ensure, run } = await createNode(t);
    names.set("web:1", "1");
    await t.rejects(ensure(built("2")), /No machine that answers has this build/);
    await t.rejects(
      ensure(built("1"), { platform: async () => "linux/arm64" }),
      /is for linux\/amd64, but this node is linux\/arm64/,
    );
    run(served("3"), { pullPolicy: "never" });
    await t.rejects(ensure(served("3")), { code: "image_not_found" });
  },
);

t.test(
  "a node selects the variant of its own platform, and refuses if there is none",
  async (t) => {
    const { deps, signal } = await createNode(t);
    const fetcher = new ImageFetcher({ ...deps, platform: async () => "linux/arm64" });
    const image = built("1");
    const select = (platformImages: Record<string, string>) =>
      fetcher.selectVariant(image, [{ image, platformImages }], { signal });
    t.equal(await select({ "linux/amd64": image, "linux/arm64": built("2") }), built("2"));
    await t.rejects(
      select({ "linux/amd64": image }),
      /is for linux\/amd64, but this node is linux\/arm64/,
    );
  },
);

t.test("garbage collection keeps running images, rollback images and the user's own", async (t) => {
  const { names, world, ensure, run, clean } = await createNode(t);
  names.set(served("5"), "5").set("web:1", "6");
  for (const image of [...["1", "2", "3", "4", "5"].map(served), built("6"), "moved:7"])
    await ensure(image);
  names.set("mine:1", "4").set("web:1", "8").set("moved:7", "9");
  run(served("1"));
  run(served("2"));
  const before = names.size;
  t.strictSame(await clean(), []);
  world.nowMs += dayMs;
  await t.rejects(clean({ catchUp: () => Promise.reject(new Error("no quorum")) }));
  t.strictSame(await clean(), [served("3")]);
  t.equal(names.size, before - 1);
});

/**
 * Two nodes that run the whole feature. `exports` lists the images that each engine was asked to
 * save.
 */
async function twoEngines(t: Test) {
  const cluster = virtualCluster(t, "a", "b");
  const start = async (name: string) => {
    const context = await cluster.open(name);
    const names = new Map<string, string>();
    const exports: string[] = [];
    const store = fakeImageStore(names);
    const save: ImageStore["save"] = (id, options) => {
      exports.push(id);
      return store.save(id, options);
    };
    Object.assign(context.runtime, { images: { ...store, save } });
    const pull = async (image: string) => void names.set(image, image.slice(-1));
    return { names, exports, ...startImages(context, { pin: async () => undefined, pull }) };
  };
  const run = (name: string, image: string) =>
    cluster.submit({
      kind: "put_services",
      specs: [serviceSpec({ name, template: template({ image }) })],
      nowMs: 0,
    });
  return { ...cluster, run, a: await start("a"), b: await start("b") };
}

t.test(
  "a pruned copy of a built image is requested again, and the loss of both is reported",
  async (t) => {
    const { a, b, run, clock } = await twoEngines(t);
    for (const { names } of [a, b])
      for (const id of ["1", "2"]) names.set(toEngineTag(built(id)), id);
    await run("web", built("1"));
    await run("bystander", built("2"));
    const tag = toEngineTag(built("1"));
    const warningsSoon = async () => {
      await clock.advance(60_000);
      return [...a.warnings(), ...b.warnings()];
    };
    t.strictSame(await warningsSoon(), []);
    b.names.delete(tag);
    t.strictSame(await warningsSoon(), []);
    t.strictSame(new Set(a.exports), new Set("1"));
    a.names.delete(tag);
    matchWhole(t, await warningsSoon(), [
      { reason: "image_lost", message: /image web:1 of shop\/web\. / },
    ]);
    b.names.set(tag, "1");
    t.strictSame(await warningsSoon(), []);
  },
);

t.test("a start does not depend on the variant of another service with that image", async (t) => {
  const { a, clock, submit, signal } = await twoEngines(t);
  const [shared, lost, own] = [built("1"), built("2"), built("3")];
  const specWith = (name: string, variant: string) => {
    const platformImages = { "linux/amd64": variant, "linux/arm64": shared };
    return serviceSpec({ name, template: template({ image: shared, platformImages }) });
  };
  const specs = [specWith("other", lost), specWith("web", own)];
  await submit({ kind: "put_services", specs, nowMs: clock.now() });
  a.names.set(toEngineTag(own), "3");
  await t.resolves(Promise.all([shared, own].map((image) => a.ensure(image, { signal }))));
  await t.rejects(a.ensure(lost, { signal }), { code: "image_not_found" });
});

t.test("the periodic cleanup removes only the images of a removed service", async (t) => {
  const { a, run, clock, submit, signal } = await twoEngines(t);
  for (const [id, name] of Object.entries({ 1: "web", 2: "web", 3: "old" })) {
    await a.ensure(served(id), { signal });
    await run(name, served(id));
  }
  a.names.set("mine:1", "4");
  await submit({ kind: "remove_services", services: [serviceKey("shop", "old")] });
  await clock.advance(1.2 * dayMs);
  t.strictSame([...a.names.values()], ["1", "2", "4"]);
});

t.test("pinImage warns if a failed lookup changes what is deployed", async (t) => {
  const { names, pin, deps } = await createNode(t);
  const warnings: string[] = [];
  const warn = (text: string) => warnings.push(text);
  const { find } = deps.localImages.store;
  deps.localImages.store.find = async (name, options) => {
    const found = await find(name, options);
    return found && { ...found, digests: [served(found.id)] };
  };
  await pin({ warn });
  deps.registries.pin = async (_, { onLookupFailure }) => void onLookupFailure?.("rate limit");
  t.equal(await pin({ warn }), undefined);
  names.set("web:1", "1");
  t.equal(await pin({ warn }), built("1"));
  await pin({ warn, running: built("1") });
  matchWhole(t, warnings, [/rate limit.*Each node pulls/, /rate limit.*one architecture/]);
});

t.test(
  "an image that needs a credential is copied to a second node, a public one is not",
  async (t) => {
    const { a, run, clock, state, signal } = await twoEngines(t);
    const images = { public: served("1"), private: `a.test/${served("2")}` };
    for (const [name, image] of Object.entries(images)) {
      await a.ensure(image, { signal });
      await run(name, image);
    }
    const login: StoredValue = {
      kind: "login",
      name: "shop@a.test",
      labels: {},
      current: 1,
      versions: [],
    };
    state.set({ ...state.get(), values: new Map([[storedValueKey(login), login]]) });
    await clock.advance(60_000);
    t.strictSame(new Set(a.exports), new Set("2"));
  },
);

t.test(
  "an uploaded image cannot pass for a registry's by a digest that has the same tag",
  async (t) => {
    const { names, deps, signal } = await createNode(t);
    names.set(toEngineTag(built("1")), "1");
    t.ok(await deps.localImages.find(built("1"), { signal }));
    t.equal(await deps.localImages.find(served("1"), { signal }), undefined);
  },
);
