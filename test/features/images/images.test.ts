import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import t from "tap";
import { pack } from "tar-stream";
import {
  parseImageIdentity,
  parseImageInspection,
} from "../../../src/agent/runtime/io/image-fingerprint.ts";
import {
  type ImageRecord,
  planLayers,
  selectExpiredImages,
} from "../../../src/features/images/index.ts";
import { readImageArchive, writeImageArchive } from "../../../src/features/images/io/archive.ts";
import { openFileBlobStore } from "../../../src/transport/blobs/io/file-store.ts";
import { matchWhole } from "../../match-whole.ts";

const options = { signal: new AbortController().signal };

t.test(
  "a fingerprint is stable across engines and releases, and changes with the image's content",
  async (t) => {
    const config = { Cmd: ["a", "b"], Labels: { x: "1", y: "2" } };
    const fingerprint = (more: object) =>
      parseImageInspection({
        Id: "1",
        Os: "linux",
        Architecture: "amd64",
        RootFS: { Layers: ["l"] },
        Config: config,
        ...more,
      }).fingerprint;
    const stored = "1e22170e76a81589f20cb4e9070af586405db348730474a5a2365ff85db9d24a";
    t.equal(fingerprint({}), stored);
    const verbose = {
      ...config,
      Labels: { y: "2", x: "1" },
      User: "",
      Env: [],
      Volumes: null,
      Image: "0",
    };
    t.equal(fingerprint({ Id: "2", Config: verbose }), stored);
    t.equal(
      parseImageIdentity({
        os: "linux",
        architecture: "amd64",
        config,
        rootfs: { diff_ids: ["l"] },
      }).fingerprint,
      stored,
    );
    t.not(fingerprint({ Architecture: "arm64" }), stored);
    t.not(fingerprint({ RootFS: { Layers: ["m"] } }), stored);
    t.not(fingerprint({ Config: { ...config, Cmd: ["b", "a"] } }), stored);
    t.not(fingerprint({ Config: { ...config, Healthcheck: { Test: ["NONE"] } } }), stored);
  },
);

t.test("planLayers skips layers that the node has, or copies them from local images", async (t) => {
  // Upper-case layers are large.
  const plan = (image: string, reusesLayers: boolean, blobs = "") =>
    planLayers(
      [...image].map((id) => ({ diffId: id, digest: id, size: id < "a" ? 2 ** 24 : 1 })),
      {
        images: ["A", "ABc", "XY"].map((id) => ({ id, layers: [...id] })),
        reusesLayers,
        hasBlob: (digest) => blobs.includes(digest),
      },
    );
  t.strictSame(plan("ABD", true), { reused: 2, donors: [] });
  t.strictSame(plan("AB", true), { reused: 2, donors: [] });
  t.strictSame(plan("ADB", true), { reused: 1, donors: ["ABc"] });
  t.strictSame(plan("ADc", true), { reused: 1, donors: [] });
  t.strictSame(plan("ABY", false), { reused: 0, donors: ["ABc", "XY"] });
  t.strictSame(plan("ABY", false, "AB"), { reused: 0, donors: ["XY"] });
});

t.test(
  "an image archive round-trips through blobs, with linked and compressed layers",
  async (t) => {
    const blobs = await openFileBlobStore(t.testdir());
    const saved = pack();
    saved.entry({ name: "2/layer.tar", type: "symlink", linkname: "../1/layer.tar" });
    saved.entry({ name: "1/layer.tar" }, "lowest");
    saved.entry({ name: "blobs/sha256/3" }, gzipSync("top"));
    saved.entry({ name: "c.json" }, JSON.stringify({ rootfs: { diff_ids: ["a", "a", "b"] } }));
    const Layers = ["1/layer.tar", "2/layer.tar", "blobs/sha256/3"];
    saved.entry({ name: "manifest.json" }, JSON.stringify([{ Config: "c.json", Layers }]));
    saved.finalize();
    const bytes = await buffer(saved);
    const manifest = await readImageArchive(Readable.from([bytes]), blobs, options);
    matchWhole(t, manifest.layers, [
      { size: 6 },
      { size: 6 },
      { diffId: "b", size: gzipSync("top").length },
    ]);
    const written = (reused: number) => writeImageArchive(manifest, blobs, { tag: "a:1", reused });
    t.strictSame(await readImageArchive(written(0), blobs, options), manifest);
    t.ok((await buffer(written(1))).includes("lowest"));
    t.notOk((await buffer(written(2))).includes("lowest"));
    await t.rejects(
      readImageArchive(Readable.from([bytes.subarray(0, 1_027)]), blobs, options),
      "a truncated archive",
    );
    await blobs.remove(manifest.config.digest);
    await t.rejects(buffer(written(0)), "an archive with a missing blob");
  },
);

t.test("unused images expire after a day, or after an hour above the size limit", async (t) => {
  const record = (name: string, hours: number | undefined, gigabytes: number): ImageRecord => ({
    ...{ name, id: name, image: name, origin: "pulled", size: gigabytes * 2 ** 30 },
    unusedSinceMs: hours && -hours * 3_600_000,
  });
  const due = (...records: ImageRecord[]) =>
    selectExpiredImages(records, 0, 0).map(({ name }) => name);
  t.strictSame(due(record("used", undefined, 9), record("a", 23, 1), record("b", 24, 1)), ["b"]);
  t.strictSame(due(record("older", 3, 3), record("newer", 2, 3)), ["older"]);
  t.strictSame(due(record("fresh", 0.5, 9)), []);
  const afterJump = (unused: ImageRecord) => selectExpiredImages([unused], 60 * 86_400_000, 0);
  t.strictSame(afterJump(record("small", 2, 1)), [], "a jump of the clock expires nothing");
  t.equal(afterJump(record("large", 2, 9)).length, 1, "the size limit still applies");
});
