import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import t, { type Test } from "tap";
import { startFileSync } from "../../src/features/file-sync/io/start-file-sync.ts";
import { startSecrets } from "../../src/features/secrets/io/start-secrets.ts";
import { serviceKey } from "../../src/lib/index.ts";
import type { NodeContext } from "../../src/node/context.ts";
import { blobWarnings } from "../../src/node/report/blob-warning.ts";
import { unusedBlobTtlMs } from "../../src/transport/blobs/content-service.ts";
import { serviceSpec, template } from "../builders.ts";
import { describeBlob } from "../transport/blobs/members.ts";
import { virtualCluster } from "./virtual-cluster.ts";

/** Reads the disk directly, since a lookup in the store would count as a use. */
const fileOf = ({ paths }: NodeContext, blob: string) =>
  join(paths.content, describeBlob(Buffer.from(blob)).digest.slice("sha256:".length));
const blobsOf = (namespace: string) =>
  [1, 2].flatMap((version) =>
    ["config", "listing", "pack"].map((kind) => `${namespace} ${kind} ${version}`),
  );
const all = ["shop", "blog"].flatMap(blobsOf);

/** Sets up two voters and two namespaces. Each namespace has two revisions with distinct blobs. */
async function deployFixture(t: Test) {
  const cluster = virtualCluster(t, "a", "b");
  const [a, b] = [await cluster.open("a"), await cluster.open("b")];
  for (const node of [a, b]) {
    startSecrets(node);
    startFileSync(node, { note: () => undefined } as never);
  }
  const put = (blob: string) => a.content.put([Buffer.from(blob)], cluster);
  for (const namespace of ["shop", "blog"]) {
    for (const version of [1, 2]) {
      const blob = (kind: string) => put(`${namespace} ${kind} ${version}`);
      const value = { kind: "config", name: `${namespace}_conf` } as const;
      const body = { kind: "piece", ...(await blob("config")) } as const;
      await cluster.submit({
        kind: "put_value",
        value,
        version,
        body,
        isStaged: true,
        goesWithUsers: true,
        nowMs: 0,
      });
      const delivery = { path: "./site", pieces: [await blob("listing"), await blob("pack")] };
      const used = template({
        values: [{ ...value, version, target: "/conf" }],
        mounts: [{ kind: "bind", source: "/site", target: "/site", readOnly: true, delivery }],
      });
      await cluster.submit({
        kind: "put_services",
        specs: [serviceSpec({ namespace, template: used })],
        nowMs: 0,
      });
    }
  }
  await cluster.until(() => all.every((blob) => existsSync(fileOf(b, blob))));
  return { ...cluster, a, b, put };
}

t.test("garbage collection keeps the blobs of current and past revisions", async (t) => {
  const { a, b, put, submit, until, clock, status } = await deployFixture(t);
  await put("never used");
  status.set({ ...status.get(), hasQuorum: false });
  await submit({ kind: "remove_services", services: [serviceKey("blog", "web")] });
  await clock.advance(2 * unusedBlobTtlMs);
  t.ok(
    a.content.has(describeBlob(Buffer.from("never used")).digest),
    "nothing is deleted without a quorum",
  );
  status.set({ ...status.get(), hasQuorum: true });
  for (const node of [a, b]) {
    await until(() =>
      ["never used", ...blobsOf("blog")].every((blob) => !existsSync(fileOf(node, blob))),
    );
    for (const blob of blobsOf("shop"))
      t.equal(await text(node.content.read(describeBlob(Buffer.from(blob)).digest)), blob);
  }
});

t.test("deleted blobs are fetched again, and raise a warning once no node has them", async (t) => {
  const { a, b, put, until, state } = await deployFixture(t);
  const warnings = () => blobWarnings(state.get(), a.content.lost);
  rmSync(a.paths.content, { recursive: true });
  await until(() => all.every((blob) => a.content.has(describeBlob(Buffer.from(blob)).digest)));
  // A fetch can time out in virtual time while the disk is busy. The next pass clears its warning.
  await until(() => warnings().length === 0);

  const lost = ["shop config 2", "shop pack 2"];
  for (const node of [a, b])
    for (const blob of [...lost, "blog pack 1"]) rmSync(fileOf(node, blob));
  await until(() => warnings().length > 0);
  t.match(
    warnings()[0]?.message,
    "has the config shop_conf, the files that shop/web mounts at /site. ",
  );
  for (const blob of lost) await put(blob);
  await until(() => warnings().length === 0);
});
