import t from "tap";
import type { StorageRecordView } from "../../../src/api/contract/storage/records.ts";
import { qualifyDataName, resolveData } from "../../../src/cli/session/resolve-data.ts";
import { syncedVolumeName } from "../../../src/features/file-sync/io/digest.ts";
import { quietSession } from "../views.ts";

function record(name: string, service: string, fields: Partial<StorageRecordView> = {}) {
  const [namespace = null] = service.split("/");
  const location = { node: "n1", slot: 1, status: "ok", hasData: true, services: [service] };
  return { name, kind: "volume", namespace, locations: [location], coverage: [], ...fields };
}

const uploads = syncedVolumeName("shop", "./uploads");
const flows = syncedVolumeName("shop", "~/flows");
const records = [
  record("shop_db", "shop/db"),
  record("shop_wal", "shop/db"),
  record(uploads, "shop/web"),
  record(flows, "shop/web"),
  record(syncedVolumeName("shop", "./conf"), "shop/web", { locations: [] }),
  record("/srv/old/media", "shop/web", {
    namespace: null,
    aliases: [{ namespace: "shop", path: "./media" }],
  }),
  record("shop/cache", "shop/cache"),
  record("wiki_wiki", "wiki/wiki"),
  record("wiki_images", "wiki/wiki"),
];

function inProject(project: string | undefined) {
  return quietSession({ call: async () => records } as never, {
    workingDirectory: "/home/ann/shop",
    environment: { HOME: "/home/ann" },
    project: async () => project,
  });
}

t.test("a folder is named as in the file, or as the shell has expanded that", async (t) => {
  for (const [text, name] of [
    ["./uploads", uploads],
    ["./uploads/", uploads],
    ["/home/ann/shop/uploads", uploads],
    ["~/flows", flows],
    ["/home/ann/flows", flows],
    ["./media", "/srv/old/media"],
    ["/srv/old/media/", "/srv/old/media"],
    ["./other", "/home/ann/shop/other"],
  ] as const) {
    t.equal(await qualifyDataName(inProject("shop"), text, []), name, text);
    t.strictSame((await resolveData(inProject("shop"), text)).volumes, [name]);
  }
  for (const text of ["./uploads", "./media"])
    t.match(await qualifyDataName(inProject("wiki"), text, []), /^\/home/, "of another project");
});

t.test("a name is a volume, else a project, else a service", async (t) => {
  const ofWeb = [uploads, flows, "/srv/old/media"];
  for (const [project, text, kind, volumes] of [
    ["shop", "db", "volume", ["shop_db"]],
    ["shop", "shop/db", "service", ["shop_db", "shop_wal"]],
    ["shop", "web", "service", ofWeb],
    ["shop", "cache", "service", ["shop/cache"]],
    ["wiki", "web", "volume", ["web"]],
    [undefined, "shop", "project", ["shop_db", "shop_wal", ...ofWeb, "shop/cache"]],
    ["wiki", "wiki", "volume", ["wiki_wiki"]],
    ["wiki", "wiki/", "project", ["wiki_wiki", "wiki_images"]],
  ] as const) {
    const named = await resolveData(inProject(project), text);
    t.strictSame([named.kind, named.volumes], [kind, volumes], text);
  }
  await t.rejects(resolveData(inProject("shop"), "blog/"), /project blog has no data/);
});
