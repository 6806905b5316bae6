import t, { type Test } from "tap";
import { DockerImageStore } from "../../../../src/agent/runtime/io/docker/images/docker-image-store.ts";
import { DockerImages } from "../../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { VirtualClock } from "../../virtual-clock.ts";
import { openFakeEngine } from "./fake-engine.ts";

const pinTag = `web:skein-${"a".repeat(32)}`;
const byDigest = `web@sha256:${"b".repeat(64)}`;

/** An engine with one image, whose inspection the test may change or remove. */
async function openImages(t: Test, name: string) {
  const path = `/images/${name}/json`;
  const Config = { User: "www", Cmd: ["serve"], Volumes: { "/data": {} } };
  const inspection = { Id: "sha256:1", Architecture: "amd64", RootFS: {}, Config };
  const responses: Record<string, [number, object]> = { [path]: [200, inspection] };
  const { engine, paths, options } = await openFakeEngine(t, responses);
  const images = new DockerImages(engine, new VirtualClock());
  const store = new DockerImageStore(engine, (inspected, found) =>
    images.recordInspection(inspected, found),
  );
  return {
    images,
    store,
    options,
    Config,
    remove: () => delete responses[path],
    countInspections: () => paths.filter((each) => each === path).length,
  };
}

t.test("one inspection of a pinned image serves the whole start", async (t) => {
  for (const name of [pinTag, byDigest]) {
    const { images, store, options, countInspections } = await openImages(t, name);
    await store.find(name, options);
    t.equal(await images.readUser(name, options), "www");
    t.strictSame(await images.readCommand(name, options), { entrypoint: [], command: ["serve"] });
    t.strictSame(await images.ensure(name, options), ["/data"]);
    t.equal(countInspections(), 1, name);
  }
});

t.test("the command of a plain tag is read again, because the tag may have moved", async (t) => {
  const { images, store, options, Config } = await openImages(t, "web:1");
  await store.find("web:1", options);
  Config.Cmd = ["migrate"];
  t.strictSame((await images.readCommand("web:1", options)).command, ["migrate"]);
});

t.test("an image that was found missing no longer counts as present", async (t) => {
  const { images, store, options, remove } = await openImages(t, pinTag);
  await store.find(pinTag, options);
  remove();
  await store.find(pinTag, options);
  await t.rejects(images.ensure(pinTag, options), { code: "image_not_found" });
});
